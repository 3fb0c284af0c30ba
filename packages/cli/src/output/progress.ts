/** Progress bars. */
import { type Terminal, escapeControls } from "../shell/terminal.ts";

export interface Progress {
  /** Updates the bar to `done` of the total, with `text` after it. */
  show(done: number, text: string): void;
  end(): void;
}

/** Creates a progress bar on stderr. If that is not a terminal, the bar shows nothing. */
export async function progressOf({ progress }: Terminal, total: number): Promise<Progress> {
  if (progress === null) return { show: () => {}, end: () => {} };
  const { Presets, SingleBar } = (await import("cli-progress")).default;
  const format = "{bar} {percentage}%, {text}";
  const options = { stream: progress, format, clearOnComplete: true, hideCursor: true };
  const bar = new SingleBar(options, Presets.shades_classic);
  bar.start(total, 0, { text: "" });
  return {
    show: (done, text) => bar.update(done, { text: escapeControls(text) }),
    end: () => bar.stop(),
  };
}
