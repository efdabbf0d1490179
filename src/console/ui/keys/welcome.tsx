/** Shown for an empty store. Introduces holdfast and explains how to write the first key. */
import { useState } from "preact/hooks";
import { about, unlock } from "../member/about.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { allowWriting } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { NewKeyForm } from "./new-key.tsx";

export function Welcome() {
  const [isMade, setMade] = useState(false);
  const name = about.value?.member.name ?? "";
  return (
    <section class="welcome panel">
      <h1>{texts.welcome}</h1>
      <p class="lead">{texts.whatAStoreIs}</p>
      {Number(about.value?.revision) > 1 && (
        <p>
          <a href="#/keys/?view=bin">{texts.bin}</a>
        </p>
      )}
      <div class="ways">
        {allowWriting.value && !isMade && (
          <section onSubmitCapture={unlock}>
            <h2>{texts.writeHere}</h2>
            <NewKeyForm prefix="" example={["greetings/first", `Hello from ${name}`]} made={() => setMade(true)} />
          </section>
        )}
        <section>
          <h2>{texts.writeFromAShell}</h2>
          <Copyable text={commands.curl("kv/put", `{"key": "${btoa("greetings/third")}", "value": "${btoa("hi")}"}`)} />
          <Copyable text={commands.put("greetings/second", "hello")} />
          <Copyable text={commands.get("greetings/second")} />
          <p class="muted">{texts.watchItAppear}</p>
        </section>
        <section>
          <h2>{texts.whatItDoes}</h2>
          <ul class="plain">
            {texts.features.map(([what, how]) => (
              <li key={what}>
                <strong>{what}</strong> {how}
              </li>
            ))}
          </ul>
        </section>
      </div>
    </section>
  );
}
