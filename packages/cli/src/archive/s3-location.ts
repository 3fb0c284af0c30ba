/** Parses `s3://BUCKET/PREFIX`, for the backup and for `kvorum setup`, which does not load the AWS SDK. */
import { usage } from "../shell/failure.ts";

/** No accepted character needs quotes in a shell script or a systemd unit. Throws a usage error. */
export function parseS3Location(location: string): { readonly bucket: string; readonly path: string } {
  const [, bucket, path = ""] = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,62})(?:\/([\w./-]*))?$/.exec(location) ?? [];
  if (bucket !== undefined) return { bucket, path };
  throw usage(
    `invalid S3 location '${location}': expected s3://BUCKET/PREFIX, where PREFIX contains only letters, digits, and . _ - /`,
  );
}
