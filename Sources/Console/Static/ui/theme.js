// The choice between the light and the dark theme. The default follows the operating system.

const root = document.documentElement;

export function restoreTheme() {
  const theme = localStorage.getItem("theme");
  if (theme) root.dataset.theme = theme;
  else delete root.dataset.theme;
}

/** Switches to the other theme. Choosing the system's theme makes the console follow the system again. */
export function toggleTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const theme = (root.dataset.theme ?? system) === "dark" ? "light" : "dark";
  if (theme === system) localStorage.removeItem("theme");
  else localStorage.setItem("theme", theme);
  restoreTheme();
}
