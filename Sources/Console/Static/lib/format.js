// Formats quantities for people. A missing value becomes a dash.

export const missing = "–";

const orMissing = (format) => (value) => (value === null || value === undefined ? missing : format(value));
const threeDigits = (value) => String(Number(value.toPrecision(3)));
const grouped = new Intl.NumberFormat("en-US");
const abbreviated = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

/** All digits of a number or a BigInt. */
export const integer = orMissing((value) => grouped.format(value));
export const compact = orMissing((value) => abbreviated.format(value < 10 ? Math.round(value * 100) / 100 : value));
export const rate = orMissing((value) => `${compact(value)}/s`);
export const percent = orMissing((fraction) => `${Number((fraction * 100).toFixed(fraction < 0.1 ? 1 : 0))}%`);

export const bytes = orMissing((count) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let [value, unit] = [Number(count), 0];
  for (; value >= 1024 && unit < units.length - 1; unit++) value /= 1024;
  return `${value >= 100 || unit === 0 ? Math.round(value) : threeDigits(value)} ${units[unit]}`;
});

export const seconds = orMissing((value) => {
  if (value === 0) return "0 ms";
  if (value < 0.001) return `${threeDigits(value * 1e6)} µs`;
  if (value < 1) return `${threeDigits(value * 1e3)} ms`;
  if (value < 60) return `${threeDigits(value)} s`;
  const minutes = Math.floor(value / 60);
  if (minutes < 60) return value % 60 < 1 ? `${minutes} min` : `${minutes} min ${Math.floor(value % 60)} s`;
  if (minutes < 1440) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return `${Math.floor(minutes / 1440)} d ${Math.floor(minutes / 60) % 24} h`;
});

export const milliseconds = orMissing((value) => seconds(Number(value) / 1000));

/** The time of day in UTC, as in the logs. `time` is RFC 3339 text or milliseconds since 1970. */
export const clock = (time) => new Date(time).toISOString().slice(11, 19);
export const dateTime = orMissing((time) => new Date(time).toISOString().slice(0, 19).replace("T", " "));

export const plural = (count, noun) => `${integer(count)} ${noun}${Number(count) === 1 ? "" : "s"}`;
export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);
export const hostAndPort = (address) => address.replace(/^https?:\/\//, "");
