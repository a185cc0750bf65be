/**
 * Detects a bucket in which deleting frees no space. Old versions protect backups from an attacker or a mistake, so only
 * the bucket's owner decides when they expire.
 */
import {
  GetBucketLifecycleConfigurationCommand,
  GetBucketVersioningCommand,
  type LifecycleRule,
  type S3Client,
} from '@aws-sdk/client-s3';

const NONCURRENT_DAYS = 7;

interface Deletion {
  readonly bucket: string;
  readonly path: string;
  /** Whether the service reported a delete marker. Google Cloud Storage keeps versions without one. */
  readonly leftMarker: boolean;
}

/** Returns a warning if the bucket keeps deleted objects for ever, as far as the credentials are allowed to find out. */
export async function versioningWarning(
  client: S3Client,
  { bucket: Bucket, path, leftMarker }: Deletion,
  options: { readonly abortSignal: AbortSignal },
): Promise<string | null> {
  if (!leftMarker) {
    const versioning = await client
      .send(new GetBucketVersioningCommand({ Bucket }), options)
      .catch(() => null);
    if (versioning?.Status !== 'Enabled') return null;
  }
  const lifecycle = await client
    .send(new GetBucketLifecycleConfigurationCommand({ Bucket }), options)
    .catch(() => null);
  if (options.abortSignal.aborted || lifecycle?.Rules?.some((rule) => expiresVersions(rule, path)))
    return null;
  const rule: LifecycleRule = {
    Status: 'Enabled',
    Filter: { Prefix: path },
    NoncurrentVersionExpiration: { NoncurrentDays: NONCURRENT_DAYS },
    Expiration: { ExpiredObjectDeleteMarker: true },
  };
  return `the bucket ${Bucket} is versioned, so deleted backups use space until a lifecycle rule expires their noncurrent versions; unless it has such a rule, add this one, or its equivalent in your service: ${JSON.stringify(rule)}`;
}

/** A rule with conditions other than a prefix may not apply to backups. */
function expiresVersions(rule: LifecycleRule, path: string): boolean {
  const { Prefix = rule.Prefix ?? '', ...conditions } = rule.Filter ?? {};
  return (
    rule.Status === 'Enabled' &&
    rule.NoncurrentVersionExpiration?.NoncurrentDays !== undefined &&
    // A deleted backup has one version, which a rule that retains the newest ones would keep.
    !rule.NoncurrentVersionExpiration.NewerNoncurrentVersions &&
    path.startsWith(Prefix) &&
    Object.values(conditions).every((condition) => condition === undefined)
  );
}
