/** msgpackr ships no types for the build that the console's content security policy allows. */
declare module "msgpackr/unpack-no-eval" {
  export { Unpackr } from "msgpackr/unpack";
}

declare module "msgpackr/index-no-eval" {
  export { Packr, RESET_BUFFER_MODE } from "msgpackr/pack";
}
