import { decode, limits, type Shown, type Source } from "./shape";

type Size = [width: number, height: number];

function jpegSize(view: DataView): Size {
  for (let at = 2; view.getUint8(at) === 0xff;) {
    const marker = view.getUint8(at + 1);
    if (marker >= 0xc0 && marker <= 0xc2) return [view.getUint16(at + 7), view.getUint16(at + 5)];
    if (marker < 0xdb && marker !== 0xc4) break; // only tables and metadata may precede the frame
    at += marker === 0xff ? 1 : 2 + view.getUint16(at + 2);
  }
  throw new Error("this kind of JPEG is not supported");
}

/** Reads the size from the header, because a small file can decode to gigabytes. */
function sizeOf(buffer: ArrayBuffer): Size {
  const view = new DataView(buffer);
  const has = (at: number, text: string) => [...text].every((c, i) => view.getUint8(at + i) === c.charCodeAt(0));
  const bits = (at: number, shift: number, width: number) => (view.getUint32(at, true) >>> shift) % 2 ** width;
  if (has(0, "\x89PNG") && has(12, "IHDR")) return [view.getUint32(16), view.getUint32(20)];
  if (has(0, "\xff\xd8")) return jpegSize(view);
  if (has(0, "GIF8")) return [bits(6, 0, 16), bits(8, 0, 16)];
  if (has(0, "RIFF")) {
    if (has(8, "WEBPVP8 ")) return [bits(26, 0, 14), bits(26, 16, 14)];
    if (has(8, "WEBPVP8L")) return [bits(21, 0, 14) + 1, bits(21, 14, 14) + 1];
    if (has(8, "WEBPVP8X")) return [bits(24, 0, 24) + 1, bits(27, 0, 24) + 1];
  }
  throw new Error("it is not a PNG, JPEG, GIF or WebP image");
}

async function readChecked(source: Source) {
  const buffer = await source.read(0, source.size);
  const [width, height] = sizeOf(buffer);
  if (width * height > limits.pixels) throw new Error(`${width} × ${height} pixels are too many`);
  return { buffer, width, height };
}

const plainElements = new Set(
  [
    "svg g defs title desc metadata script style a path rect circle ellipse line polyline polygon text tspan",
    "linearGradient radialGradient stop clipPath",
  ].flatMap((names) => names.split(" ")),
);

/**
 * Reports whether an SVG has more than shapes and text. With nested references, filters, patterns or fine dashes, two
 * kilobytes can stall a tab for minutes. Entities, escapes and other encodings than UTF-8 could hide those.
 */
function isComplex(text: string) {
  const elements = [...text.matchAll(/<([^\s/>!?]+)/g)].map(([, name]) => name!);
  const risky = /filter|dasharray|mask|<!ENTITY|<\?xml-|encoding\s*=\s*["'](?!utf-8)|&#|[\\\0]/i;
  return elements.length > limits.cardElements || elements.some((name) => !plainElements.has(name)) || risky.test(text);
}

/**
 * Returns an image for a card. In an img element an SVG runs no script and loads nothing, and a data: URL that the user
 * opens does not have the page's origin.
 */
export async function inlineImage(source: Source): Promise<Shown> {
  const svg = /\.svg$/i.test(source.path);
  if (svg && source.size > limits.svgBytes) throw new Error("the image is too large");
  const { buffer, width, height } = svg
    ? { buffer: await source.read(0, source.size), width: 1000, height: 1000 }
    : await readChecked(source);
  // A browser recognizes the other formats by their content.
  const url = new FileReaderSync().readAsDataURL(new Blob([buffer], { type: svg ? "image/svg+xml" : "image/png" }));
  return { inline: { url, pixels: width * height, complex: svg && isComplex(decode(buffer)) } };
}

/** Returns pixels only. The content never gets a URL under which a browser could open it as a document. */
export async function image(source: Source): Promise<Shown> {
  const { buffer, width, height } = await readChecked(source);
  return { about: `Image, ${width} × ${height} pixels`, image: await createImageBitmap(new Blob([buffer])) };
}
