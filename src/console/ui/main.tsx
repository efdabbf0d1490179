/** The entry point of the web console that every member serves. */
import { render } from "preact";
import { Frame } from "./frame/frame.tsx";

render(<Frame />, document.body);
