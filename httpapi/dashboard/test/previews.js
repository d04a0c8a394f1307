import { parquetWriteBuffer } from "hyparquet-writer";
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { card, check, open, page, problems, see } from "./browser.js";
import { api, eventually, put, west } from "./cluster.js";

const join = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part.buffer ?? part, "latin1")));
const safetensors = (header, rest = "") => join(BigUint64Array.of(BigInt(header.length)), header, rest);

function npy(type, shape, values) {
  const header = `{'descr': '${type}', 'fortran_order': False, 'shape': (${shape}), }\n`;
  return join("\x93NUMPY\x01\0", Uint16Array.of(header.length), header, values);
}

const parquet = Buffer.from(
  parquetWriteBuffer({
    columnData: [
      { name: "id", type: "INT64", data: [1n, 2n, 9007199254740993n] },
      { name: "species", type: "STRING", data: ["peregrine", "kestrel", "merlin"] },
    ],
  }),
);

async function preview(name, content, expected, headers) {
  await put(`/samples/${name}`, content, headers);
  await open("files", { path: `/samples/${name}` });
  await see(expected, card("Preview"));
}

async function picture(type) {
  const url = await page.evaluate((type) => document.createElement("canvas").toDataURL(`image/${type}`), type);
  return Buffer.from(url.split(",")[1], "base64");
}

test("each format has a preview", async () => {
  for (const type of ["png", "jpeg", "webp"]) await preview(`a.${type}`, await picture(type), "Image, 300 × 150");
  await preview("a.jsonl", '{"id":9007199254740993,"__proto__":1}\nnull\n{broken\n', /^9007199254740993$/);
  await preview("a.csv", 'name,note\r\nmerlin,"small,\nfast"\r\n', /^small,\sfast$/);
  await preview("a.tsv.gz", gzipSync("name\tnote\n" + "hobby\tswift\n".repeat(1e6)), /^swift$/);
  await preview("a.json", `[${'{"a":{"b":"}\\""},"c":"kite"},'.repeat(1e5)}{}]`, /^kite$/);
  await preview("config.json", '{\n"layers": 2\n}', '"layers": 2');
  // Its only row group is larger than a preview may read.
  const data = Array.from({ length: 20_000 }, (_, i) => `row ${i} ${randomBytes(500).toString("hex")}`);
  const large = parquetWriteBuffer({ columnData: [{ name: "text", type: "STRING", data }], rowGroupSize: data.length });
  assert.ok(large.byteLength > 16 << 20);
  await preview("large.parquet", Buffer.from(large), /^row 49 /);
  await preview("a.npy", npy("<f2", "2, 2", Uint16Array.of(0, 0, 0, 0xc100)), /^-2.5$/);
  // This one is larger than a preview may read.
  const header = '{"embed":{"dtype":"U8","shape":[17,1048576],"data_offsets":[0,17825792]}}';
  await preview("a.safetensors", safetensors(header, new Uint8Array(17 << 20)), "17,825,792 parameters");
  await preview("birds.parquet", parquet, /^9007199254740993$/);
  await check("file");
});

test("Parquet dates have no time, and neither they nor timestamps have quotes", async () => {
  const schema = [
    { name: "root", num_children: 2 },
    { name: "day", type: "INT32", converted_type: "DATE", repetition_type: "REQUIRED" },
    { name: "seen", type: "INT64", converted_type: "TIMESTAMP_MILLIS", repetition_type: "REQUIRED" },
  ];
  const columnData = [
    { name: "day", data: [new Date("2024-01-02")] },
    { name: "seen", data: [new Date("2024-01-02T03:04:05.678Z")] },
  ];
  await preview("dates.parquet", Buffer.from(parquetWriteBuffer({ schema, columnData })), /^2024-01-02$/);
  await see(/^2024-01-02T03:04:05.678Z$/, card("Preview"));
});

const firstGrid = () =>
  card("Preview")
    .locator("table")
    .first()
    .locator("tbody tr")
    .evaluateAll((rows) => rows.map((row) => [...row.cells].map((cell) => cell.textContent)));

test("Parquet values are exact, also in lists", async () => {
  const column = (name, type, more) => ({ name, type, repetition_type: "REQUIRED", ...more });
  const schema = [
    { name: "root", num_children: 6 },
    column("price", "FIXED_LEN_BYTE_ARRAY", { type_length: 9, converted_type: "DECIMAL", scale: 2, precision: 20 }),
    column("change", "INT64", { converted_type: "DECIMAL", scale: 3, precision: 10 }),
    column("time", "INT64", { converted_type: "TIME_MICROS" }),
    column("local", "INT64", { logical_type: { type: "TIMESTAMP", unit: "MICROS", isAdjustedToUTC: false } }),
    column("loss", "FLOAT"),
    column("losses", undefined, { converted_type: "LIST", num_children: 1 }),
    { name: "list", repetition_type: "REPEATED", num_children: 1 },
    column("element", "FLOAT"),
  ];
  const row = {
    price: 1234567890123456789n,
    change: -70n,
    time: 37_800_000_000n,
    local: 1_000_001n,
    loss: 0.1,
    losses: [0.3, NaN],
  };
  const columnData = Object.entries(row).map(([name, value]) => ({ name, data: [value] }));
  await preview(
    "exact.parquet",
    Buffer.from(parquetWriteBuffer({ schema, columnData, statistics: false })),
    "First rows",
  );
  assert.deepEqual(await firstGrid(), [
    ["12345678901234567.89", "-0.070", "10:30:00", "1970-01-01T00:00:01.000001", "0.1", '[0.3,"NaN"]'],
  ]);
});

test("Parquet rows come from several row groups, and gzip expands within bounds", async () => {
  const columnData = [{ name: "n", type: "STRING", data: Array.from({ length: 60 }, (_, i) => `row ${i}`) }];
  const write = (codec, compress) =>
    Buffer.from(parquetWriteBuffer({ columnData, rowGroupSize: 7, codec, compressors: { [codec]: compress } }));
  await preview(
    "gzip.parquet",
    write("GZIP", (bytes) => gzipSync(bytes)),
    "First rows",
  );
  assert.deepEqual((await firstGrid()).flat(), columnData[0].data.slice(0, 50));
  await preview(
    "bomb.parquet",
    write("GZIP", () => gzipSync(Buffer.alloc(1 << 20))),
    "the pages expand too much",
  );
  await preview(
    "brotli.parquet",
    write("BROTLI", (bytes) => bytes),
    "this file uses BROTLI",
  );
});

test("rows of text files lose no cell", async () => {
  for (const [name, content, expected] of [
    ["semicolon.csv", 'id;"a,b,c"\n1;0,5\n', ["1", "0,5"]],
    ["wide.csv", Buffer.from("\ufeffa,b\n1,é\n", "utf16le"), ["1", "é"]],
    ["surplus.csv", "a,b\n1,2,3\n", ["1", "2", "3"]],
    ["nan.jsonl", '{"a": NaN, "b": -Infinity, "c": "\\" NaN"}\n', ["NaN", "-Infinity", '" NaN']],
  ]) {
    await preview(name, content, /^First r/);
    assert.deepEqual(await firstGrid(), [expected]);
  }
});

test("malformed files and bombs get a message", async () => {
  await preview("bomb.png", (await picture("png")).fill(1, 16, 24), "pixels are too many");
  await preview("bomb.txt", gzipSync(Buffer.alloc(1 << 20)), "Content-Encoding", { "Content-Encoding": "gzip" });
  await preview("bad.npy", npy("<f8", "99999999999, 99999999999", ""), "cut short");
  await preview("bad.safetensors", safetensors('{"a":null}'), "no shape");
  await preview("huge.safetensors", safetensors(" ".repeat(17 << 20)), "more than 16 MiB");
  await preview("cut.parquet", parquet.subarray(0, 99), "No preview");
  await preview("bad.parquet", Buffer.from(parquet).fill(0xff, 4, 40), "The rows are not shown");
});

test("stored HTML, SVG and scripts never run", async () => {
  const script = "window.ran = true";
  const svg = `<svg xmlns="http://www.w3.org/2000/svg"><script>${script}</script></svg>`;
  await preview("evil.svg", svg, script, { "Content-Type": "image/svg+xml" });
  await preview("evil.png", svg, "not a PNG", { "Content-Type": "image/svg+xml" });
  assert.equal(await page.evaluate(() => window.ran), undefined);
  assert.deepEqual(problems, []);

  // A node without tokens serves files to a plain link.
  const other = await page.context().newPage();
  for (const type of ["text/html", "image/svg+xml"]) {
    await api("PUT", `/files/${type}`, svg, { "Content-Type": type }, west);
    await other.goto(`${west.url}/api/v1/storage/files/${type}`);
    assert.deepEqual(await other.evaluate(() => [window.ran, origin]), [undefined, "null"]);
  }
  await other.close();

  await api("PUT", "/files/evil.js", script, { "Content-Type": "text/javascript" }, west);
  await open("files", {}, west);
  await assert.rejects(page.evaluate(() => import("/api/v1/storage/files/evil.js")));
  await eventually(() => problems.length > 0);
  assert.match(problems.shift(), /Content Security Policy/);
});
