// Writes the page's files, packed with gzip, into the folder that the argument names. Called by tools/build-console.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";

const BUDGET_KIB = 395;
const folder = process.argv[2];

function licenseOf(directory) {
  const { name, version, license } = JSON.parse(readFileSync(join(directory, "package.json")));
  const files = readdirSync(directory).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  return [`==== ${name} ${version} (${license})`, ...files.map((file) => readFileSync(join(directory, file)))].join(
    "\n\n",
  );
}

const { outputFiles, metafile } = await build({
  entryPoints: { console: "src/main.tsx" },
  outdir: folder,
  bundle: true,
  minify: true,
  format: "esm",
  target: "es2025",
  charset: "utf8",
  legalComments: "none",
  metafile: true,
  write: false,
});
const packages = new Set(
  Object.keys(metafile.inputs).flatMap((path) => path.match(/^.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? []),
);
const files = [
  ...outputFiles.map((file) => [basename(file.path), file.contents]),
  ...["index.html", "icon.svg"].map((name) => [name, readFileSync(join("src", name))]),
  ["licenses.txt", [...packages].sort().map(licenseOf).join("\n\n")],
];

let kib = 0;
for (const [name, contents] of files) {
  const packed = gzipSync(contents, { level: 9 });
  writeFileSync(join(folder, `${name}.gz`), packed);
  kib += packed.length / 1024;
}
console.log(`the console's page has ${Math.round(kib)} KiB`);
if (kib > BUDGET_KIB) throw new Error(`the budget is ${BUDGET_KIB} KiB`);
