import type { Exchange, Reply, Request, Transport } from "./platform.js";

function replyOf(response: Response): Reply {
  function pieces() {
    const reader = response.body!.getReader();
    return { next: () => reader.read() as Promise<IteratorResult<Uint8Array>> };
  }
  async function text(onProgress: (length: number) => void) {
    const decoder = new TextDecoder();
    let text = "";
    for await (const piece of { [Symbol.asyncIterator]: pieces }) onProgress((text += decoder.decode(piece, { stream: true })).length);
    return text;
  }
  return { status: response.status, header: (name) => response.headers.get(name) ?? undefined, text, pieces };
}

export function fetchTransport(own?: typeof fetch): Transport {
  function send({ method, server, target, headers, body }: Request): Exchange {
    if (/\/(%2E){1,2}\?/.test(target)) throw new TypeError('fetch() cannot address the keys "." and "..": use txn()');
    if (body && !(ArrayBuffer.isView(body) || body instanceof Blob)) {
      throw new TypeError("fetch() can upload only a Blob or a File");
    }
    const controller = new AbortController();
    const response = (own ?? fetch)(server + target, {
      method, headers, body: body as BodyInit, signal: controller.signal, cache: "no-store", redirect: "error",
      credentials: "omit", // a refusal must not open the browser's password dialog
    });
    return { reply: response.then(replyOf), mayHaveBeenSent: true, mayRepeat: true, abort: () => controller.abort() };
  }
  return { send, close() {} };
}
