import { toast } from '../../ui/index.ts';

/** Browsers let a page write to the clipboard only where it came over TLS, or from this machine; elsewhere the reader does it. */
export async function copyText(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    toast('Copied.');
  } catch {
    toast('The browser lets this page copy nothing: select the text, and copy it by hand.', 'bad');
  }
}
