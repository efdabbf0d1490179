/** Decodes a file that a user wrote. Windows editors add a byte order mark, and PowerShell writes UTF-16. */
export function userText(bytes: Uint8Array): string {
  return new TextDecoder(bytes[0] === 0xff && bytes[1] === 0xfe ? "utf-16le" : "utf-8").decode(bytes);
}
