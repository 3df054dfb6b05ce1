/**
 * The URLs of the manual and the source. The build takes them from environment
 * variables, because they depend on where the page is published.
 */

export interface Addresses {
  /** The repository's page, as GitHub and its like show it. */
  repository?: string | undefined;
  /**
   * Absolute, or relative to the page. Without it, the manual is the
   * repository's folder `docs`.
   */
  manual?: string | undefined;
}

const isAbsolute = (address: string): boolean =>
  /^https?:\/\//.test(address) && URL.canParse(address);

/**
 * Gives each `<a data-to="manual">` and `<a data-to="source">` its address.
 * Where that is not known, only its words stay: a link that leads nowhere would
 * be worse.
 */
export function withAddresses(
  html: string,
  { repository = "", manual = "" }: Addresses,
): string {
  if (repository !== "" && !isAbsolute(repository)) {
    throw new Error(
      `KVORUM_REPOSITORY must be an address such as https://example.org/kvorum, not "${repository}"`,
    );
  }
  if (manual !== "" && !isAbsolute(manual) && !manual.startsWith("./")) {
    throw new Error(
      `KVORUM_MANUAL must be an address such as https://example.org/manual/ or ./manual/, not "${manual}"`,
    );
  }
  const docs =
    repository && `${repository.replace(/\/$/, "")}/blob/HEAD/docs/SUMMARY.md`;
  return html.replace(
    /<a data-to="(manual|source)">(.*?)<\/a>/gs,
    (_, to: string, words: string) => {
      const address = to === "source" ? repository : manual || docs;
      const quoted = address.replaceAll("&", "&amp;").replaceAll('"', "&quot;");
      return address === "" ? words : `<a href="${quoted}">${words}</a>`;
    },
  );
}
