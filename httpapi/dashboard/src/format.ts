// How values are shown and read. A value that is not known is a dash, never a zero.
type Maybe<T> = T | null | undefined;

const orDash =
  <T>(format: (value: T) => string) =>
  (value: Maybe<T>) =>
    value == null ? "–" : format(value);
const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

export const count = orDash((n: number) => n.toLocaleString("en"));
export const decimal = orDash((n: number) => count(n >= 100 ? Math.round(n) : Number(n.toPrecision(3))));
export const plural = (n: number, one: string, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;
export const percent = orDash((share: number) => `${Math.round(share * 100)}%`);

export const bytes = orDash((n: number) => {
  const power = n < 1 ? 0 : Math.floor(Math.log2(n) / 10);
  return `${decimal(n / 1024 ** power)} ${units[power]}`;
});

export const rate = orDash((n: number) => `${bytes(n)}/s`);
export const millis = orDash((ms: number) => (ms < 1000 ? `${decimal(ms)} ms` : `${decimal(ms / 1000)} s`));

export const duration = orDash((seconds: number) => {
  if (seconds < 120) return `${Math.round(seconds)} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : plural(Math.round(seconds / 86_400), "day");
});

// Swedish dates are those of ISO 8601.
const localTime = new Intl.DateTimeFormat("sv", { dateStyle: "short", timeStyle: "medium" });
export const time = orDash((at: string | number) => localTime.format(new Date(at)));

export const until = orDash((at: string) => {
  const seconds = (Date.parse(at) - Date.now()) / 1000;
  return seconds <= 0 ? "now" : `in ${duration(seconds)}`;
});

/** Begins a text with a capital, unless it begins with an id or a key. */
export const capital = (text: string) => text.replace(/^[a-z](?![a-z]*[-_.]\w)/, (first) => first.toUpperCase());
export const words = (name: string) => capital(name.replaceAll("_", " "));
export const diskName = (type: string) => ({ nvme: "NVMe", ssd: "SSD", hdd: "HDD" })[type] ?? words(type);
export const tierName = (tier: number) => `${tier} · ${["critical", "important", "rebuildable"][tier - 1]}`;

export function messageOf(error: unknown): string {
  return capital(error instanceof Error ? error.message : String(error)).replace(/[^.?]$/, "$&.");
}

/** Spells out the characters that would reverse or hide parts of a name. */
export function visible(name: string): string {
  return name.replace(/[\p{Bidi_Control}\p{Cc}\u200b\ufeff]|^ | $/gu, (c) => `‹U+${c.charCodeAt(0).toString(16)}›`);
}

/** Writes a size without rounding, so that parseBytes returns the same number. */
export function exactBytes(n: number): string {
  const power = n ? units.findLastIndex((_, i) => n % 1024 ** i === 0) : 0;
  return power ? `${n / 1024 ** power} ${units[power]}` : String(n);
}

/** Reads "10 GiB", "1.5TB" or "50 MiB/s". An empty text is undefined. */
export function parseBytes(text: string): number | undefined {
  if (!text.trim()) return undefined;
  const [, digits, prefix, binary] = /^(\d+(?:\.\d+)?) *(?:([kmgtp])(i?)b|b)?(?:\/s)?$/i.exec(text.trim()) ?? [];
  const power = prefix ? "kmgtp".indexOf(prefix.toLowerCase()) + 1 : 0;
  const n = Math.round(Number(digits) * (binary ? 1024 : 1000) ** power);
  if (!Number.isSafeInteger(n)) throw new Error(`"${text}" is not a size. Write it as 500 MiB or 2 TB.`);
  return n;
}

const spanUnits = Object.entries({ d: 86_400, h: 3600, m: 60, s: 1 });

/** Writes seconds without rounding, so that parseSpan returns the same number. */
export function exactSpan(seconds: number): string {
  const [unit, size] = spanUnits.find(([, size]) => seconds % size === 0)!;
  return `${seconds / size}${unit}`;
}

/** Reads "90m", "12h" or "30d" as seconds. An empty text is undefined. */
export function parseSpan(text: string): number | undefined {
  if (!text.trim()) return undefined;
  const [, digits, unit] = /^([1-9]\d{0,9}) *([dhms])$/.exec(text.trim()) ?? [];
  const found = spanUnits.find(([name]) => name === unit);
  if (!found) throw new Error(`"${text}" is not a time. Write it as 90m, 12h or 30d.`);
  return Number(digits) * found[1];
}

/** Reads a number that is not negative. An empty text is undefined. */
export function parseNumber(text: string): number | undefined {
  if (!text.trim()) return undefined;
  if (!/^\d{0,15}\.?\d{1,20}$/.test(text.trim())) throw new Error(`"${text}" is not a number.`);
  return Number(text);
}

export const lines = (text: string) =>
  text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
