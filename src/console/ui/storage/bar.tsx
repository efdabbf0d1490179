/** The share at which the health checks and the alerts warn. */
const HIGH_SHARE = 0.8;

/** How much of a quota or a limit is used. The text beside it has the numbers. */
export function Bar({ share, isFull = false }: { readonly share: number; readonly isFull?: boolean }) {
  return (
    <div class="file-bar" aria-hidden="true">
      <span class={isFull || share >= HIGH_SHARE ? "high" : "used"} style={{ width: `${Math.max(0.4, share * 100).toFixed(2)}%` }} />
    </div>
  );
}
