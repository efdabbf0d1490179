/** Client credentials and the related server errors. */
import * as api from "../../api/index.ts";
import { GrpcError } from "./grpc-error.ts";

export type Credentials = { readonly user: string; readonly password: string } | { readonly token: string };

/** True for etcd's response while authentication is off. */
export function isAuthOff(error: unknown): boolean {
  const [code, text] = api.RPC_ERRORS["auth-not-enabled"];
  return error instanceof GrpcError && error.code === code && error.details === text;
}
