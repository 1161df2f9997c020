// Short names for the types in openapi.ts, which build.mjs generates.

import type { components, operations } from './openapi.js';

export type Schemas = components['schemas'];
export type AddedSuppression = Schemas['AddedSuppression'];
export type Answer = Schemas['Answer'];
export type BulkAnswer = Schemas['BulkAnswer'];
export type BulkCheck = Schemas['BulkCheck'];
export type Check = Schemas['Check'];
export type MadeCalls = Schemas['MadeCalls'];
export type NewSuppression = Schemas['NewSuppression'];
export type Problem = Schemas['Problem'];
export type RecordedCalls = Schemas['RecordedCalls'];
export type ScrubQuery = Omit<NonNullable<operations['scrub_leads']['parameters']['query']>, 'dry_run'>;
export type SubscribeQuery = NonNullable<operations['subscribe_events']['parameters']['query']>;
export type Exemption = Schemas['Exemption'];
export type NotDialed = Omit<Schemas['ReleaseAttemptRequest'], 'request_id'>;
export type ReleasedAttempt = Schemas['ReleaseAttemptResponse'];

/** A person's consent to be called. */
export type Consent = Omit<Schemas['NewExemption'], 'ground' | 'force' | 'open_contract' | 'request_id'> & {
  /** `consent` is written. Only that allows automated marketing calls, or overrides a listing. */
  basis: 'consent' | 'express_consent';
};

/** The gate's decision. Test `allowed`, because every object is truthy. */
export interface GateDecision {
  allowed: boolean;
  /** `CLEAR`, `LISTED` or `UNKNOWN`; absent for an invalid number. */
  verdict?: string;
  /** Why the call is denied, such as `consumer_opt_out`, `no_consent` or `outside_hours`. */
  cause?: string;
  /** For a denial, the state whose rule applies, or the called party's, such as `US-FL`. */
  state?: string;
  /** When to ask again, in RFC 3339 format, if only calling hours or an attempt limit deny the call. */
  next_allowed?: string;
  /** The policies in `report` mode that would have denied the call. */
  warnings: string[];
}
