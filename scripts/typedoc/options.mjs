/** TypeDoc's options. Each entry point of the package is a module, named as a program imports it. */
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { ROOT } from "../lib/setup.mjs";

const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
const entries = Object.entries(manifest.exports).filter(([, { types }]) => types !== undefined);
const importNames = new Map(entries.map(([path, { types }]) => [join(ROOT, types.require), manifest.name + path.slice(1)]));

const PROTOBUF_ENUMS = [
  ...["AlarmAction", "AlarmType", "CompareResult", "CompareTarget", "DowngradeAction"],
  ...["EventType", "FilterType", "PermissionType", "SortOrder", "SortTarget"],
];

function nameModules({ converter }) {
  converter.on("createDeclaration", (context, reflection) => {
    if (!reflection.parent?.isProject()) return;
    const file = context.getSymbolFromReflection(reflection)?.valueDeclaration?.fileName;
    if (file !== undefined) reflection.name = importNames.get(resolve(file));
  });
}

export default {
  name: `${manifest.name} ${manifest.version}`,
  entryPoints: entries.map(([, { types }]) => `../../${types.require}`),
  tsconfig: "tsconfig.json",
  out: "../../.build/api",
  plugin: [nameModules, "typedoc-plugin-missing-exports"],
  internalModule: "Supporting types",
  collapseInternalModule: true,
  readme: "none",
  disableSources: true,
  externalPattern: ["**/node_modules/**", "**/dist/types/api/wire/**"],
  excludeExternals: true,
  // Generated comments link to protobuf enums that no signature names. "#" shows them as text.
  externalSymbolLinkMappings: { holdfast: Object.fromEntries(PROTOBUF_ENUMS.map((name) => [name, "#"])) },
  navigation: { includeGroups: true, includeFolders: false },
  validation: { invalidLink: true, notExported: false },
  // The build has checked the types.
  skipErrorChecking: true,
  highlightLanguages: ["typescript", "javascript"],
  groupOrder: ["Functions", "Classes", "Variables", "Constructors", "Properties", "Accessors", "Methods", "*"],
  treatWarningsAsErrors: true,
};
