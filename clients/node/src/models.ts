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
