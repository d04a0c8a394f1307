import { marked } from "marked";
import markedAlert from "marked-alert";
import markedFootnote from "marked-footnote";
import { decode, limits, type Shown, type Source } from "./shape";

marked.use(markedAlert(), markedFootnote());

const metadata = /^\s*---[ \t]*\r?(?=\n).*?\n---[ \t]*(\r?\n|$)/s;

/** Returns a README.md without its metadata, as HTML that is not sanitized. */
export async function card(source: Source): Promise<Shown> {
  const tooLarge = new Error("the card is too large; download the file instead");
  if (source.size > limits.cardBytes) throw tooLarge;
  const html = marked.parse(decode(await source.read(0, source.size)).replace(metadata, ""), { async: false });
  if (html.length > limits.cardBytes || html.split(/<[a-z]/i).length > limits.cardElements) throw tooLarge;
  // An HTML parser copies each distinct unclosed formatting element into every later paragraph. It copies no span.
  return { html: html.replace(/<(b|big|code|em|font|i|nobr|s|small|strike|strong|tt|u)(?=[\s/])/gi, "<span") };
}
