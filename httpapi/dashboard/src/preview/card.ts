import { marked, type Token, type Tokens } from "marked";
import markedAlert from "marked-alert";
import markedFootnote from "marked-footnote";
import { decode, limits, type Shown, type Source } from "./shape";

/** GitHub ignores the case of an alert's marker, but marked-alert accepts only upper case. */
function capitalizeAlert(token: Token) {
  if (token.type !== "blockquote") return;
  const paragraph = token.tokens?.[0] as Tokens.Generic | undefined;
  const upper = (text: string) =>
    text.replace(/^\[!(note|tip|important|warning|caution)]/i, (all) => all.toUpperCase());
  for (const part of [token, paragraph, paragraph?.tokens?.[0]] as (Tokens.Generic | undefined)[])
    if (part?.text) Object.assign(part, { raw: upper(part.raw), text: upper(part.text) });
}

// The last extension sees a token first.
marked.use(markedAlert(), markedFootnote(), { walkTokens: capitalizeAlert });

const metadata = /^\s*---[ \t]*\r?(?=\n).*?\n---[ \t]*(\r?\n|$)/s;

/** Returns a README.md without its metadata, as HTML that is not sanitized. */
export async function card(source: Source): Promise<Shown> {
  const tooLarge = new Error("the card is too large; download the file instead");
  if (source.size > limits.cardBytes) throw tooLarge;
  const html = marked.parse(decode(await source.read(0, source.size)).replace(metadata, ""), { async: false });
  if (html.length > limits.cardBytes || html.split(/<[a-z]/i).length > limits.cardElements) throw tooLarge;
  // An HTML parser copies each distinct unclosed formatting element into every later paragraph, but at most three
  // equal ones. So their attributes move to a span, which it never copies.
  return { html: html.replace(/<(b|big|code|em|font|i|nobr|s|small|strike|strong|tt|u)(?=[\s/])/gi, "<$1><span") };
}
