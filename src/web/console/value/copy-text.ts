import { toast } from '../../ui/index.ts';

/** Copies text to the clipboard. Browsers allow this only for pages served over TLS or from localhost. */
export async function copyText(text: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    toast('Copied.');
  } catch {
    toast('The browser denied access to the clipboard. Select the text and copy it manually.', 'bad');
  }
}
