/** TLS on the ports of a member, for clients and peers alike. */
export { TlsAcceptor, type TlsRefusal } from "./acceptor.ts";
export { certificatesIn } from "./authorities.ts";
export { behindName, connectToPeer, type TlsIdentity, type TlsMaterial } from "./identity.ts";
export { rejectPlaintext, SECRET_REQUIRED, TLS_HANDSHAKE } from "./plaintext.ts";
export type { VerifiedPeer } from "./verification.ts";
