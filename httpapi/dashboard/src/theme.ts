import { computed, effect, signal } from "@preact/signals";

const system = matchMedia("(prefers-color-scheme: dark)");
const systemDark = signal(system.matches);
system.addEventListener("change", () => (systemDark.value = system.matches));

const chosen = signal(localStorage.getItem("theme"));

/** The theme is the system's until the user chooses the other one. */
export const dark = computed(() => (chosen.value ? chosen.value === "dark" : systemDark.value));
effect(() => void document.documentElement.classList.toggle("dark", dark.value));

export function toggleTheme() {
  const other = dark.value ? "light" : "dark";
  chosen.value = dark.value === systemDark.value ? other : "";
  localStorage.setItem("theme", chosen.value);
}
