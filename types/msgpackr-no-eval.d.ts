/** msgpackr ships no types for the build that the console's content security policy allows. */
declare module "msgpackr/unpack-no-eval" {
  export { Unpackr } from "msgpackr/unpack";
}
