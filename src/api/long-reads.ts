/** Identifies the calls that a graceful shutdown finishes: lists, RangeStreams and backups. */
import { KvService, MaintenanceService, type RangeRequest, type RequestOp, type TxnRequest } from "./gen/index.ts";

type Method = { readonly path: string };

const isList = ({ rangeEnd }: RangeRequest): boolean => rangeEnd.length > 0;
const hasList = ({ success, failure }: TxnRequest): boolean => success.some(lists) || failure.some(lists);

function lists({ requestRange, requestTxn }: RequestOp): boolean {
  return requestRange === undefined ? requestTxn !== undefined && hasList(requestTxn) : isList(requestRange);
}

const TESTS = new Map<string, (request: never) => boolean>([
  [KvService.range.path, isList],
  [KvService.txn.path, hasList],
  [KvService.rangeStream.path, () => true],
  [MaintenanceService.snapshot.path, () => true],
]);

/** True if some requests of the method are long reads. */
export function hasLongReads({ path }: Method): boolean {
  return TESTS.has(path);
}

/** True if the call ends by itself, but its response may be as large as the store. */
export function isLongRead({ path }: Method, request: object): boolean {
  return TESTS.get(path)?.(request as never) === true;
}
