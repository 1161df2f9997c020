/// <reference types="uplot" />

// Types that the console's sources share. Those of the router's answers are in api.d.ts.

type Page = import('../../../router/console/page.js').Page;
type Tone = '' | 'info' | 'good' | 'warn' | 'bad';
type Fields = Record<string, string>;
type Send = (fields: Fields, form: HTMLFormElement) => void;
type Choice = string | [value: string, text: string];
/** What is empty, false or 0 is not sent. */
type Query = Record<string, string | number | boolean | null | undefined>;

interface FieldOptions {
  type?: string;
  value?: string;
  hint?: string;
  required?: boolean;
}

interface Shown<T> {
  value: T | undefined;
  error: import('../../../router/console/api.js').Failure | undefined;
  busy: boolean;
}

interface RequestOptions {
  /** Values for the names in braces of the route. */
  path?: Record<string, string | number>;
  query?: Query;
  json?: object;
  body?: BodyInit;
  headers?: Record<string, string>;
  /** Ends it early. Writes have none: they go on when their page is left. */
  signal?: AbortSignal;
  /** The deadline, for the whole answer. */
  seconds?: number;
  /** Another key than that of the session. */
  key?: string;
  /** It changes nothing, though it is no GET. */
  readOnly?: boolean;
  /** The route takes an Idempotency-Key. */
  idempotent?: boolean;
  /** Receives the fraction of `body`, a file, that has been sent. */
  progress?: (fraction: number) => void;
}

/** The fields of receipt.json that the console shows. The file is inside a zip, so OpenAPI does not describe it. */
interface ScrubReceipt {
  scrub_id: string;
  mode: 'split' | 'blank_blocked' | 'annotate';
  valid_until: string | null;
  limits: string;
  input: { name: string };
  tables: { phone_columns: string[] }[];
  rows: { total: number; clean: number; blocked: number };
  blocked_by_reason: Record<string, number>;
  numbers_unknown: number;
  unknown_advice: string | null;
  numbers_blanked: number;
  formulas_escaped: number;
  notes: string[];
}

interface CloudEvent {
  id: string;
  type: string;
  time: string;
  severity: string;
  subject?: string;
  cursor?: string;
  data: Record<string, unknown>;
}
