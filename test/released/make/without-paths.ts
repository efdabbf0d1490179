/** A failed job stores its stack trace, and a real one has the paths of the recording machine. */
export function withoutPaths(error: Error): Error {
  return Object.assign(error, { stack: `${error}\n    at bill (app.js:7:3)` });
}
