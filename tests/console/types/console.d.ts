// Types that the console's sources share. Those of the router's answers are in api.d.ts.

type Page = import('../../../router/console/assets/page.js').Page;
type Changes = ReturnType<typeof import('../../../router/console/assets/changes.js').changes>;
type Icon = keyof typeof import('../../../router/console/assets/icons.js').PATHS;
type Tone = '' | 'info' | 'good' | 'warn' | 'bad';
type Fields = Record<string, string>;
type Send = (fields: Fields, form: HTMLFormElement) => void;
type Choice = string | [value: string, text: string];
/** What is empty, false or 0 is not sent. */
type Query = Record<string, string | number | boolean | null | undefined>;

interface FieldOptions {
  autocomplete?: string;
  type?: string;
  value?: string;
  hint?: string;
  required?: boolean;
  checked?: boolean;
}

/** A permission, or that the user is not limited to tenants. */
type Need =
  | 'dnc:check'
  | 'dnc:read'
  | 'dnc:write'
  | 'dnc:stream'
  | 'compliance:read'
  | 'cluster:admin'
  | 'keys:admin'
  | 'cluster-wide';

/** An entry of the navigation. Several views are its tabs. */
interface Entry {
  title: string;
  icon: Icon;
  about: string;
  views: View[];
}

interface View {
  path: string;
  tab: string;
  /** Replaces the entry's description. */
  about: string;
  needs: Need[];
  load: () => Promise<{ default: (page: Page) => () => unknown }>;
}

/** What a tab keeps in its session storage. */
interface Stored {
  /** An API key or a token. */
  key: string;
  /** Empty for the tenant of the key. */
  tenant: string;
  /** The name that was typed where no sign-in is required. */
  name: string;
  sso: SsoState | undefined;
}

interface SsoState {
  refreshToken: string;
  idToken: string;
  /** Of the token, in seconds. */
  lifetime: number;
  expiresAt: number;
}

/** The content of a dialog. */
interface Question {
  title: string;
  text: string;
  action: string;
  danger?: boolean;
  fields?: unknown;
}

/** What the parts of the Report page share. */
interface ReportContext {
  /** The company's time zone, if it has one. */
  zone: string | undefined;
  /** Shows its outcome at the top of the page. */
  change: Changes;
  /** Shows no outcome: its dialog stays open until the report has been refreshed. */
  reviewing: Changes;
  refresh: () => void;
}

interface ListName {
  registry: string;
  type: string;
  jurisdiction?: string;
}

type FileKind = 'opt_outs' | 'removals' | 'exemptions' | 'calls' | 'leads' | 'reassigned' | 'deactivations' | 'list';
type Reader = import('../../../router/console/assets/upload/reader.js').Reader<unknown>;

/** The router always sends a layout. */
type Inspection = Api.FileInspection & { layout: Api.Layout; problem?: Api.Diagnostic };

interface RowFilter {
  values: string[];
  isNegated: boolean;
}

/** What the user has said about a file. The maps are by column index. */
interface LayoutChoices {
  /** By query parameter. */
  settings: Fields;
  fields: Map<number, string>;
  filters: Map<number, RowFilter>;
}

/** What a page tells its reader. */
interface Reading<T> {
  kind: FileKind;
  dryRun: (signal: AbortSignal) => Promise<T>;
  /** Removes the results of the previous file or choices. */
  discard: () => void;
  /** Truthy for a file that is read without a layout. */
  hasOwnFormat?: (file: File) => Promise<unknown>;
}

/** A kind of file to import. */
interface Upload extends Pick<Reading<unknown>, 'kind' | 'hasOwnFormat'> {
  accepts: string;
  fields?: () => unknown;
  /** `request` adds the file and its layout to the page's own parameters. */
  send: (fields: Fields, request: (query: Query) => RequestOptions) => Promise<Api.UploadResult>;
  /** A link to what comes after the import. */
  next: unknown;
}

interface Shown<T> {
  value: T | undefined;
  error: import('../../../router/console/assets/api.js').Failure | undefined;
  busy: boolean;
}

interface UploadState {
  /** The fraction of the file that has been sent. */
  sent: number;
  work?: Api.UploadProgress;
  /** How often the router was seen to start reading the file. */
  pass?: number;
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
  /** Another tenant than that of the session. */
  tenant?: string;
  /** It changes nothing, though it is no GET. */
  readOnly?: boolean;
  /** The route takes an Idempotency-Key. */
  idempotent?: boolean;
  /** Receives the progress of sending `body`, and then of the router's work on it. */
  progress?: (state: UploadState) => void;
}

/** The fields of receipt.json that the console shows. The file is inside a zip, so OpenAPI does not describe it. */
interface ScrubReceipt {
  scrub_id: string;
  mode: 'split' | 'blank_blocked' | 'annotate';
  valid_until: string | null;
  valid_until_reason?: string | null;
  limits: string;
  input: { name: string; sha256: string };
  tables: { phone_columns: string[] }[];
  rows: { total: number; clean: number; blocked: number; excluded?: number };
  blocked_rows?: BlockedRows[];
  uncovered_area_codes?: Record<string, number>;
  blocked_by_reason: Record<string, number>;
  warnings?: { rows: number; finding: Api.Diagnostic }[];
  numbers_unknown: number;
  unknown_advice: string | null;
  unknown_cause?: Api.Diagnostic | null;
  numbers_blanked: number;
  formulas_escaped: number;
  notes: string[];
  diagnostics?: Api.Diagnostic[];
}

interface BlockedRows {
  label: string;
  reason: string;
  rows: number;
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

/** `GET /integrations/status`, which OpenAPI does not describe. A listener that is off is null. */
type IntegrationStatus = { on_rest_port: boolean } & Record<
  'http' | 'resp' | 'sip' | 'sip_tls',
  { address: string; tls: boolean } | null
>;

/** `GET /integrations/test`: the reply that each integration would get. */
type IntegrationReplies = Record<'verdict' | 'switch' | 'authz' | 'dncscrub' | 'resp' | 'sip', string>;

/** An error, a warning or a note. One from a proxy or an older router has only a message. */
type Diagnostic = Partial<Api.Diagnostic> & { message: string };
