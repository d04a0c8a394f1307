// Links within a card. Its ids stay in the inert document, and following a link never changes the page's address.

/** Returns the name that GitHub and Hugging Face give a heading. */
const slugOf = (title: string) =>
  title
    .trim()
    .slice(0, 500)
    .toLowerCase()
    .replace(/[^\p{L}\p{M}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");

function decoded(name: string) {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

export class Anchors {
  /** The element of the card that each of its #links means. */
  private readonly targets = new Map<Node, Node>();
  /** The element of the page that shows each target. */
  readonly shown = new Map<Node, { current: HTMLElement | null }>();

  constructor(card: ParentNode) {
    const named = new Map<string, Node>();
    const uses = new Map<string, number>();
    for (const heading of card.querySelectorAll("h1, h2, h3, h4, h5, h6")) {
      const slug = slugOf(heading.textContent);
      const earlier = uses.get(slug) ?? 0;
      uses.set(slug, earlier + 1);
      named.set(earlier ? `${slug}-${earlier}` : slug, heading);
    }
    for (const element of card.querySelectorAll("[id], a[name]"))
      named.set(element.id || (element.getAttribute("name") ?? ""), element);
    for (const link of card.querySelectorAll('a[href^="#"]')) {
      const name = link.getAttribute("href")!.slice(1);
      const target = named.get(name) ?? named.get(decoded(name)) ?? named.get(decoded(name).toLowerCase());
      if (!name || !target) continue;
      this.targets.set(link, target);
      this.shown.set(target, { current: null });
    }
  }

  /** Returns the click handler of a link, or undefined if it leads to no part of the card. */
  follow(link: Node) {
    const target = this.targets.get(link);
    if (!target) return undefined;
    return (event: Event) => {
      event.preventDefault();
      const element = this.shown.get(target)?.current;
      if (!element) return;
      for (let outer = element.parentElement; outer; outer = outer.parentElement)
        if (outer instanceof HTMLDetailsElement) outer.open = true;
      if (element.tabIndex < 0) element.tabIndex = -1;
      element.focus({ preventScroll: true });
      element.scrollIntoView();
    };
  }
}
