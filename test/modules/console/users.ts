import type { TestAuthority } from "../../support/certificates.ts";
import { type SecureMember, secureMember } from "../tls/support.ts";

/**
 * A member with the users root and anna, who show certificates with their names. Anna may use what
 * is below `a/`.
 */
export async function memberWithUsers(authority: TestAuthority): Promise<SecureMember> {
  const { cert, key } = authority.issue();
  const member = await secureMember({
    ...{ certFile: cert, keyFile: key, trustedCaFile: authority.ca, clientCertAuth: true },
    ...{ console: "auto", bcryptCost: 4 },
  });
  const { auth } = member.server.client;
  for (const name of ["root", "anna"]) {
    await auth.addUser(name, "pw");
    await auth.addRole(name);
    await auth.grantRole(name, name);
  }
  await auth.grantPermission("anna", { type: "READWRITE", key: "a/", prefix: true });
  await auth.enable();
  return member;
}
