// check_kubernetes.js FILE - does Kubernetes know every key in the file, and is each value of its type?
//
// TypeScript compares the objects with the types of the package kubernetes-models. Its modules are searched for in the
// current folder. Exit 1 when something is wrong, with the lines of check.ts.
const fs = require('fs');
const path = require('path');
const {execFileSync} = require('child_process');
const yaml = require(path.resolve('node_modules/yaml'));

let out = '';
yaml.parseAllDocuments(fs.readFileSync(process.argv[2], 'utf8')).forEach((doc, i) => {
  if (doc.errors.length > 0) throw doc.errors[0];
  const o = doc.toJS();
  out += `import {I${o.kind} as T${i}} from "kubernetes-models/${o.apiVersion}/${o.kind}";\n` +
    `export const o${i}: T${i} = ${JSON.stringify(o, null, 1)};\n`;
});
fs.writeFileSync('check.ts', out);
try {
  execFileSync('node_modules/.bin/tsc', ['--noEmit', '--strict', '--skipLibCheck', '--module', 'preserve', 'check.ts'],
    {stdio: 'inherit'});
} catch {
  process.exit(1);
}
