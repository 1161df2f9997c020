// Reads a zip that the router wrote: deflated members, and no comment. A member is unpacked only when it is needed.

import { Failure } from './api.js';

const END_BYTES = 22;
const END_SIGNATURE = 0x06054b50;
const ENTRY_BYTES = 46;
const LOCAL_HEADER_BYTES = 30;
const IN_ZIP64_FIELD = 0xffffffff;

/** @typedef {{ name: string, size: number, packed: number, offset: number }} Member */

const damaged = () => new Failure('The results are incomplete. Scrub the file again.');

/** @param {Blob} zip @param {number} start @param {number} length */
const view = async (zip, start, length) => new DataView(await zip.slice(start, start + length).arrayBuffer());

/** Lists the central directory. @param {Blob} zip @returns {Promise<Member[]>} */
export async function members(zip) {
  const end = await view(zip, zip.size - END_BYTES, END_BYTES);
  if (zip.size < END_BYTES || end.getUint32(0, true) !== END_SIGNATURE) throw damaged();
  const directory = await view(zip, end.getUint32(16, true), end.getUint32(12, true));
  const short = (/** @type {number} */ at) => directory.getUint16(at, true);
  const found = [];
  for (let at = 0; at < directory.byteLength;) {
    const extra = at + ENTRY_BYTES + short(at + 28);
    // A large member has its sizes in the Zip64 field, which is the only extra field that the router writes.
    let wide = 0;
    const [size, packed, offset] = [24, 20, 42].map((field) => {
      const value = directory.getUint32(at + field, true);
      return value === IN_ZIP64_FIELD ? Number(directory.getBigUint64(extra + 4 + 8 * wide++, true)) : value;
    });
    found.push({
      name: new TextDecoder().decode(directory.buffer.slice(at + ENTRY_BYTES, extra)),
      size,
      packed,
      offset,
    });
    at = extra + short(at + 30) + short(at + 32);
  }
  return found;
}

/** @param {Blob} zip @param {Member | undefined} member */
export async function unpack(zip, member) {
  if (!member) throw damaged();
  const header = await view(zip, member.offset, LOCAL_HEADER_BYTES);
  const start = member.offset + LOCAL_HEADER_BYTES + header.getUint16(26, true) + header.getUint16(28, true);
  const packed = zip.slice(start, start + member.packed).stream();
  const content = await new Response(packed.pipeThrough(new DecompressionStream('deflate-raw'))).blob().catch(() => {});
  if (!content || content.size !== member.size) throw damaged();
  return content;
}
