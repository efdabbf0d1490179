/** One log for our members and etcd's: entries in both forms. */
export { fromEtcd, toEtcd } from "./entries.ts";
export { EntryUntranslatableError } from "./errors.ts";
export {
  DEADLINE_FIELD,
  ENDS_ETCD_RULES_FIELD,
  ETCD_RULES_FIELD,
  FORMAT_LEVEL_FIELD,
  IN_SYNC_FIELD,
  LEADER_TERM_FIELD,
  UNDATED_MARK,
  withEtcdRules,
} from "./own-fields.ts";
