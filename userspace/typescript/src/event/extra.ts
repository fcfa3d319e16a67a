// Reads an event's field `extra`, for both decoders.
import { isRecord } from '../options.js';
import { pb } from '../protobuf.js';

/** Returns undefined if the field is absent, or holds a producer's own data. */
export function readExtra(bytes: Uint8Array | undefined): pb.Extra | undefined {
  if (!bytes?.length) return undefined;
  try {
    const extra = pb.Extra.decode(bytes);
    if (!extra.json) return extra.isWhole || extra.type || extra.envelope ? undefined : extra;
    const hasObjects = isRecord(JSON.parse(extra.json)) && isRecord(JSON.parse(extra.envelope || '{}'));
    return hasObjects && (extra.isWhole || !extra.type) ? extra : undefined;
  } catch {
    return undefined;
  }
}
