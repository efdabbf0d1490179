/** The share at which the health checks and the alerts warn. */
const HIGH_SHARE = 0.8;

/** How much of a quota or a limit is used. The text beside it has the numbers. */
export function Bar({ share }: { readonly share: number }) {
  return (
    <div class="file-bar" aria-hidden="true">
      <span class={share >= HIGH_SHARE ? "high" : "used"} style={{ width: `${Math.max(0.4, share * 100).toFixed(2)}%` }} />
    </div>
  );
}
