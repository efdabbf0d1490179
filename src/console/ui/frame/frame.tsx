/** The layout around every page: member status, navigation, revision timeline and write lock. */
import type { FunctionComponent } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { SnapshotDownload } from "../cluster/snapshot-download.tsx";
import { useGrantPolling } from "../keys/own-ranges.ts";
import { KeysPage } from "../keys/page.tsx";
import { about, setAbout } from "../member/about.ts";
import { addressOf, PAGES, type PageName } from "../member/address.ts";
import { useHealthPolling } from "../member/health.ts";
import { useResponse } from "../member/polling.ts";
import { hasTimeline, past, route } from "../member/route.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { useKeys } from "../parts/shortcuts.ts";
import { SIGNS } from "../parts/tones.ts";
import { WriteLock } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { Help } from "./help.tsx";
import { lazyPage } from "./lazy-page.tsx";
import { Notices } from "./notices.tsx";
import { PageBoundary } from "./page-boundary.tsx";
import { PendingConfirmation } from "./pending-confirmation.tsx";
import { SearchDialog } from "./search-dialog.tsx";
import { CurrentUser, SignIn } from "./sign-in.tsx";
import { State, verdict } from "./state.tsx";
import { ThemeSwitch } from "./theme.tsx";
import { TimeLine } from "./time-line.tsx";

/** The polling interval for the member's status. */
const EVERY_MS = 2000;

const PAGE_OF: Readonly<Record<PageName, FunctionComponent>> = {
  keys: KeysPage,
  changes: lazyPage(async () => (await import("../changes/page.tsx")).ChangesPage),
  locks: lazyPage(async () => (await import("../locks/page.tsx")).LocksPage),
  jobs: lazyPage(async () => (await import("../jobs/page.tsx")).JobsPage),
  cluster: lazyPage(async () => (await import("../cluster/page.tsx")).ClusterPage),
  storage: lazyPage(async () => (await import("../storage/page.tsx")).StoragePage),
  access: lazyPage(async () => (await import("../access/page.tsx")).AccessPage),
};

export function Frame() {
  const response = useResponse("about", {}, { every: EVERY_MS });
  useLayoutEffect(() => {
    if (response.value !== undefined) setAbout(response.value);
  }, [response.value]);
  const grantError = useGrantPolling();
  const [open, setOpen] = useState<"jump" | "help" | undefined>(undefined);
  useKeys({ "/": () => setOpen("jump"), "?": () => setOpen("help") });
  useEffect(() => {
    const pressed = (event: KeyboardEvent): void => {
      if (!(event.ctrlKey || event.metaKey) || event.key !== "k") return;
      event.preventDefault();
      setOpen("jump");
    };
    document.addEventListener("keydown", pressed);
    return () => document.removeEventListener("keydown", pressed);
  }, []);
  const { page, prefix, at } = route.value;
  const Page = PAGE_OF[page];
  const name = about.value?.member.name;
  useHealthPolling(page === "cluster");
  const isCutOff = response.error !== undefined;
  const oldest = about.value?.compactRevision ?? "-1";
  // Revision 0 reads the present.
  const isCompacted = page === "keys" && Number(at) > 0 && Number(at) < Number(oldest);
  const [tone] = verdict(response.error);
  const sign = tone === "bad" || tone === "warning" ? `${SIGNS[tone]} ` : "";
  useEffect(() => {
    document.title = name === undefined ? "holdfast" : `${sign}${texts.pages[page]} · ${name}`;
  }, [name, page, sign]);

  return (
    <div class={past.value === undefined ? "frame" : "frame past"}>
      <button type="button" class="skip" onClick={() => document.getElementById("main")?.focus()}>
        {texts.skip}
      </button>
      <header class="top">
        <span class="brand">
          <Mark /> holdfast
        </span>
        <State error={response.error} />
        <button type="button" class="jump" onClick={() => setOpen("jump")}>
          {texts.jumpTo} <kbd>/</kbd>
        </button>
        <WriteLock />
        <CurrentUser />
        <ThemeSwitch />
        <button type="button" class="quiet keyboard" aria-label={texts.help} title={texts.help} onClick={() => setOpen("help")}>
          ?
        </button>
      </header>
      <div class="navbar">
        <nav aria-label={texts.pagesName}>
          {PAGES.map((one) => (
            <a
              key={one}
              href={addressOf({ page: one, prefix: one === "keys" || one === "changes" ? prefix : "", at })}
              aria-current={one === page ? "page" : undefined}
            >
              {texts.pages[one]}
            </a>
          ))}
        </nav>
        {hasTimeline.value && <TimeLine />}
      </div>
      <ErrorMessage error={response.error} at={response.at} />
      <ErrorMessage error={grantError} />
      {!isCutOff && about.value !== undefined && about.value.leader === undefined && (
        <p class="trouble" role="status">
          {texts.localData}
        </p>
      )}
      <main id="main" tabIndex={-1}>
        <PageBoundary>{isCompacted ? <p class="trouble">{texts.historyBegins(oldest)}</p> : <Page />}</PageBoundary>
      </main>
      <Notices />
      <SnapshotDownload />
      <PendingConfirmation />
      <SignIn />
      {open === "jump" && <SearchDialog close={() => setOpen(undefined)} />}
      {open === "help" && <Help close={() => setOpen(undefined)} />}
    </div>
  );
}

function Mark() {
  return (
    <svg viewBox="0 0 32 32" width="20" height="20" aria-hidden="true">
      <rect width="32" height="32" rx="7" class="mark-ground" />
      <path d="M10 7v18M22 7v18M10 16h12" fill="none" stroke="#fff" stroke-width="3.2" stroke-linecap="round" />
      <circle cx="16" cy="16" r="3.4" fill="#ffc857" />
    </svg>
  );
}
