/** The settings for the cluster secret (docs/operations/security.md). */
import type { SettingSpec } from "./settings-table.ts";

export const SECRET_SETTINGS = {
  "cluster-secret-file": {
    kind: "text",
    default: "",
    section: "Holdfast's own",
    help: "File with the cluster secret, or one per line during a rotation. Peer and client ports then require mutual TLS.",
  },
  "cluster-secret": {
    kind: "text",
    default: "",
    section: "Holdfast's own",
    help: "The cluster secret itself, or several with commas between them. Set it as a variable; the command line does not accept it.",
  },
  "allow-plaintext": {
    kind: "choice",
    default: "none",
    choices: ["none", "clients", "all"],
    invalid: "quoted",
    section: "Holdfast's own",
    help: "Serve both plaintext and TLS on http:// URLs: 'clients' on client ports, 'all' while a cluster moves to TLS.",
  },
  insecure: {
    kind: "switch",
    default: false,
    section: "Holdfast's own",
    help: "Trust every process that reaches the ports: let a replica start with open ones, and admit standbys without root's approval.",
  },
} as const satisfies Record<string, SettingSpec>;
