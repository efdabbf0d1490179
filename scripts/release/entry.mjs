/**
 * The executable's first machine instructions. They create in-memory files (`memfd_create`) for the
 * native addons, which `src/cli/executable/addons.ts` fills. The system loads native code only from
 * files, and Node cannot create such a file. They then restore the registers and jump to Node's
 * entry point.
 */

/** One for each addon. */
const FILES = 3;
const NAME = Buffer.from("holdfast-addon\0\0");

/** By Node's name of the machine: a function for `prependEntry`. */
export const ENTRIES = { x64, arm64 };

function x64(distance) {
  const code = Buffer.from([
    0x52, // push rdx                      what the dynamic loader hands over
    ...[0x6a, FILES], // push FILES
    0x5b, // pop rbx
    ...[0xb8, 0x3f, 0x01, 0, 0], // again: mov eax, 319        memfd_create(
    ...[0x48, 0x8d, 0x3d, 0x11, 0, 0, 0], // lea rdi, [rip + 17]   name,
    ...[0xbe, 0x01, 0, 0, 0], // mov esi, 1                    MFD_CLOEXEC)
    ...[0x0f, 0x05], // syscall
    ...[0xff, 0xcb], // dec ebx
    ...[0x75, 0xe9], // jnz again
    0x5a, // pop rdx
    ...[0xe9, 0, 0, 0, 0], // jmp                              Node's entry
  ]);
  code.writeInt32LE(distance - code.length, code.length - 4);
  return Buffer.concat([code, NAME]);
}

function arm64(distance) {
  const code = Buffer.alloc(40);
  const words = [
    0xaa0003f3, // mov x19, x0               what the dynamic loader hands over
    0x52800014 | (FILES << 5), // mov w20, FILES
    0x10000100, // again: adr x0, name       memfd_create(name,
    0x52800021, // mov w1, 1                 MFD_CLOEXEC)
    0x528022e8, // mov w8, 279
    0xd4000001, // svc 0
    0x71000694, // subs w20, w20, 1
    0x54ffff61, // b.ne again
    0xaa1303e0, // mov x0, x19
    0x14000000 | (((distance - 36) >> 2) & 0x3ffffff), // b       Node's entry
  ];
  for (const [index, word] of words.entries()) code.writeUInt32LE(word >>> 0, index * 4);
  return Buffer.concat([code, NAME]);
}
