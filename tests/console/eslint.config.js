// Patterns count from the root of the repository, where run.sh starts eslint.

import js from '@eslint/js';
import globals from 'globals';

export default [
  { ignores: ['router/console/assets/vendor/', '**/node_modules/'] },
  js.configs.recommended,
  { rules: { eqeqeq: 'error', 'no-var': 'error', 'prefer-const': 'error' } },
  {
    files: ['router/console/assets/**'],
    languageOptions: { globals: globals.browser },
    rules: {
      'no-console': 'error',
      'no-restricted-syntax': [
        'error',
        {
          selector: ":not(TaggedTemplateExpression) > TemplateLiteral > CallExpression[callee.name='time']",
          message: 'time() returns markup. Use timeText() in a string.',
        },
      ],
      'no-restricted-globals': [
        'error',
        { name: 'localStorage', message: 'Nothing outlives the tab.' },
        { name: 'fetch', message: 'Use api.js, which sets the deadline.' },
      ],
    },
  },
  { files: ['router/console/assets/api.js'], rules: { 'no-restricted-globals': ['error', 'localStorage'] } },
  // Tests have functions that run in the browser.
  { files: ['tests/console/**'], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
