import { execFileSync } from "node:child_process";

/** The browser of the system; none is downloaded. */
export function executable() {
  return process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
}

/**
 * Chromium reads only the last `--disable-features`, so this list replaces that of Playwright, and begins with what tests need of it.
 * The rest is work for a user who is not there: pages behind the address bar and the toolbar, which each window would load in a
 * process of their own, and a process kept ready for the next tab. They double the cost of opening a page.
 */
export const FEATURES_OFF = [
  ...["AvoidUnnecessaryBeforeUnloadCheckSync", "DestroyProfileOnBrowserClose", "HttpsUpgrades", "HttpsFirstBalancedModeAutoEnable", "LensOverlay"],
  ...["MediaRouter", "PaintHolding", "ThirdPartyStoragePartitioning", "AvoidCorsURLLoaderRestartOnRedirect", "OptimizationHints"],
  ...["NetworkTimeServiceQuerying", "AimEnabled", "PreconnectToSearch", "Translate"],
  ...["WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup", "InitialWebUI", "WebUIReloadButton", "PreloadTopChromeWebUI"],
  "SpareRendererForSitePerProcess",
];

export const QUIET = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-software-rasterizer",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  `--disable-features=${FEATURES_OFF.join(",")}`,
];

/** As long as a busy machine may need for one thing. Playwright's own limit is 30 seconds. */
export const PATIENCE_MS = 120_000;
