// Declares, from a router's OpenAPI document, the answers of the routes that the console's sources name.

import { readFileSync } from 'node:fs';

import { servedFiles } from './served.js';

/** Each `METHOD /path` that appears in the sources. OpenAPI does not describe `/integrations`. */
export function routesInUse() {
  const sources = servedFiles().filter(({ name }) => name.endsWith('.js') && !name.startsWith('vendor/'));
  const routes = sources.flatMap(
    ({ path }) => readFileSync(path, 'utf8').match(/(?<=')[A-Z]+ \/(?!integrations)[^']+/g) ?? [],
  );
  return [...new Set(routes)].sort();
}

export function declarations(openapi) {
  const named = new Set(['Problem']);
  const typeOf = (schema) => {
    if (schema.$ref) {
      const name = schema.$ref.split('/').pop();
      named.add(name);
      return name;
    }
    if (schema.allOf) return schema.allOf.map(typeOf).join(' & ');
    if (schema.oneOf || schema.anyOf) return (schema.oneOf ?? schema.anyOf).map(typeOf).join(' | ');
    if (schema.enum) return schema.enum.map((value) => JSON.stringify(value)).join(' | ');
    if (Array.isArray(schema.type)) return schema.type.map((type) => typeOf({ ...schema, type })).join(' | ');
    if (schema.type === 'array') return `Array<${typeOf(schema.items)}>`;
    if (schema.properties) {
      const member = ([name, it]) => `    ${name}${schema.required?.includes(name) ? '' : '?'}: ${typeOf(it)};\n`;
      return `{\n${Object.entries(schema.properties).map(member).join('')}  }`;
    }
    if (schema.type === 'object') return `Record<string, ${typeOf(schema.additionalProperties || {})}>`;
    return schema.type === 'integer' ? 'number' : (schema.type ?? 'unknown');
  };

  const lines = ['// Made from the OpenAPI document by `tests/console/run.sh types`.', '', 'declare namespace Api {'];
  lines.push('  interface Answers {');
  for (const route of routesInUse()) {
    const [method, path] = route.split(' ');
    const operation = openapi.paths[path]?.[method.toLowerCase()];
    if (!operation) throw new Error(`the API has no ${route}`);
    const schema = (operation.responses[200] ?? operation.responses[201])?.content?.['application/json']?.schema;
    if (schema) lines.push(`    '${route}': ${typeOf(schema)};`);
  }
  lines.push('  }');
  // The set grows while it is gone through.
  for (const name of named) {
    const schema = openapi.components.schemas[name];
    lines.push(schema.properties ? `  interface ${name} ${typeOf(schema)}` : `  type ${name} = ${typeOf(schema)};`);
  }
  return `${lines.join('\n')}\n}\n`;
}
