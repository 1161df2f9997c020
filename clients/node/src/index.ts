export { Client, type ClientOptions, type SubscribeOptions } from './client.js';
export { DncError } from './errors.js';
export { verifyWebhook, type DncEvent } from './events.js';
export type * from './models.js';
export type { Timeouts } from './retry.js';
export { WebhookVerificationError } from 'standardwebhooks';
