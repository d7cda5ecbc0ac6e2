// Divides SQL text into tokens, for highlighting and for finding the ends of statements.

const keywords = new Set(
  `add all alter analyze and any as asc begin between by cascade case cast check column commit concurrently conflict
  constraint create cross database default delete desc distinct do drop else end except exists explain false filter for
  foreign from full grant group having ilike in index inner insert intersect into is join key lateral left like limit
  not nothing null offset on or order outer over partition primary recursive references returning revoke right role
  rollback schema select set show table then to true truncate union unique update using values view when where window
  with`.split(/\s+/),
);

// An unterminated string or name extends to the end of the text.
const patterns = [
  ["comment", /--[^\r\n]*/y],
  ["string", /[eE]'(?:[^'\\]|\\[^]|'')*'?|'[^']*'?|(\$(?:[\p{L}_][\p{L}\d_]*)?\$)[^]*?(?:\1|$)/uy],
  ["name", /"[^"]*"?/y],
  ["number", /\$\d+|\d+(?:\.\d*)?(?:[eE][-+]?\d+)?/y],
  ["word", /[A-Za-z_\u0080-\uffff][\w$\u0080-\uffff]*/y],
  ["space", /\s+/y],
  ["symbol", /[^]/y],
];

/** Block comments nest. */
function blockComment(text, start) {
  const marks = /\/\*|\*\//g;
  marks.lastIndex = start;
  for (let depth = 0, mark; (mark = marks.exec(text)); ) {
    depth += mark[0] === "/*" ? 1 : -1;
    if (depth === 0) return text.slice(start, marks.lastIndex);
  }
  return text.slice(start);
}

function tokenAt(text, start) {
  if (text.startsWith("/*", start)) return { kind: "comment", text: blockComment(text, start) };
  for (const [kind, pattern] of patterns) {
    pattern.lastIndex = start;
    const found = pattern.exec(text)?.[0];
    if (found) return { kind: keywords.has(found.toLowerCase()) ? "keyword" : kind, text: found };
  }
}

/** Returns `{ kind, text }` for each token. The texts add up to the input. */
export function tokenize(text) {
  const tokens = [];
  for (let at = 0; at < text.length; at += tokens.at(-1).text.length) tokens.push(tokenAt(text, at));
  return tokens;
}

/** Returns the statements of a script, without their semicolons and leading comments. */
export function splitStatements(script) {
  const statements = [""];
  for (const { kind, text } of tokenize(script)) {
    const isBlank = kind === "space" || kind === "comment";
    if (text === ";") statements.push("");
    else if (statements.at(-1) || !isBlank) statements[statements.length - 1] += text;
  }
  return statements.map((statement) => statement.trimEnd()).filter(Boolean);
}

export const quoteName = (name) => `"${name.replaceAll('"', '""')}"`;
