// Finds and parses a profile. docs/reference/clients.md defines the subset of YAML, and anything else is an error.
import { readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, resolve } from 'node:path';
import { ConfigError, messageOf } from '../errors.js';

export interface Profile {
  addresses: string[];
  retriesForever: boolean;
  ca?: string;
  cert?: string;
  key?: string;
}

type Mapping = Map<string, string>;

const KEY = /^([\w.-]+):(?:[ \t]+|$)/;
const END = /^[ \t]*(?:#.*)?$/;
const DOUBLE_QUOTED = /^"(?:[^"\\]|\\.)*"/;
const SINGLE_QUOTED = /^'((?:[^']|'')*)'/;
const PLAIN_IN_BLOCK = /^.*?(?=[ \t]#|$)/;
const PLAIN_IN_FLOW = /^.*?(?=[ \t]#|[,[\]{}]|$)/;
const NOT_PLAIN = /^["'&*!|>%@`,[\]{}]|^[-?](?:\s|$)|:(?:\s|$)/;

/** The paths in the result are absolute. */
export function loadProfile(name: string): Profile {
  let path = name.includes('/')
    ? resolve(name)
    : resolve(process.env.XDG_CONFIG_HOME || resolve(homedir(), '.config'), 'sluice', name, 'profile.yaml');
  let text;
  try {
    if (statSync(path).isDirectory()) path = resolve(path, 'profile.yaml');
    text = readFileSync(path, 'utf8');
  } catch (cause) {
    throw new ConfigError(`cannot read the profile ${name}: ${messageOf(cause)}`, { cause });
  }
  const profile = parseProfile(text, path);
  for (const file of ['ca', 'cert', 'key'] as const) profile[file] &&= resolve(dirname(path), profile[file]);
  return profile;
}

export function parseProfile(text: string, path: string): Profile {
  const parser = new Parser();
  for (const [index, line] of text.replace(/^\ufeff/, '').split(/\r?\n/).entries()) {
    try {
      parser.readLine(line);
    } catch (error) {
      throw new ConfigError(`${path}:${index + 1}: ${messageOf(error)}`);
    }
  }
  const { top, nodes } = parser;
  const retry = top.get('retry') ?? 'default';
  if (retry !== 'default' && retry !== 'forever') throw new ConfigError(`${path}: retry must be default or forever`);
  if (nodes.length === 0) throw new ConfigError(`${path}: a profile needs a list of nodes`);
  const [ca, cert, key] = ['ca', 'cert', 'key'].map((file) => top.get(file));
  if ([ca, cert, key].includes('')) throw new ConfigError(`${path}: ca, cert and key must not be empty`);
  const addresses = nodes.flatMap((node) => node.get('ingest') || []);
  return { addresses, retriesForever: retry === 'forever', ca, cert, key };
}

class Parser {
  readonly top: Mapping = new Map();
  readonly nodes: Mapping[] = [];
  #isInList = false;
  /** The node in block style that may get more lines, and the column of its keys. */
  #block: { node: Mapping; column: number } | undefined;
  /** The unread part of the current line. */
  #rest = '';

  readLine(line: string): void {
    if (END.test(line)) return;
    this.#rest = line;
    const isItem = this.#take(/^ *(- +)?/)?.[1] !== undefined;
    const column = line.length - this.#rest.length;
    if (column === 0) {
      this.#block = undefined;
      this.#isInList = this.#readPair(this.top, PLAIN_IN_BLOCK) === 'nodes';
      if (this.top.get('nodes')) throw new Error('nodes must be a list');
    } else if (isItem && this.#isInList) {
      this.#readItem(column);
    } else if (!isItem && column === this.#block?.column) {
      this.#readPair(this.#block.node, PLAIN_IN_BLOCK);
    } else {
      throw new Error('unexpected indentation or list item');
    }
    if (!END.test(this.#rest)) throw new Error('unexpected text after the value');
  }

  #readItem(column: number): void {
    const node: Mapping = new Map();
    this.nodes.push(node);
    const isFlow = this.#take(/^\{\s*/) !== null;
    this.#block = isFlow ? undefined : { node, column };
    if (!isFlow) {
      this.#readPair(node, PLAIN_IN_BLOCK);
      return;
    }
    do this.#readPair(node, PLAIN_IN_FLOW);
    while (this.#take(/^\s*,\s*(?=\w)/));
    if (!this.#take(/^\s*(,\s*)?\}/)) throw new Error("expected '}' on this line");
  }

  /** Returns the key. */
  #readPair(mapping: Mapping, plain: RegExp): string {
    const key = this.#take(KEY)?.[1];
    if (key === undefined) throw new Error("expected 'key: value'");
    if (mapping.has(key)) throw new Error(`the key '${key}' is repeated`);
    mapping.set(key, this.#readValue(plain));
    return key;
  }

  #readValue(plain: RegExp): string {
    if (END.test(this.#rest)) return '';
    const double = this.#take(DOUBLE_QUOTED)?.[0];
    if (double !== undefined) return JSON.parse(double) as string; // JSON's escapes are a subset of YAML's
    const single = this.#take(SINGLE_QUOTED)?.[1];
    if (single !== undefined) return single.replaceAll("''", "'");
    const value = this.#take(plain)?.[0].trimEnd();
    if (!value || NOT_PLAIN.test(value)) throw new Error('expected a plain or quoted value on this line');
    return value;
  }

  #take(pattern: RegExp): RegExpExecArray | null {
    const match = pattern.exec(this.#rest);
    this.#rest = this.#rest.slice(match?.[0].length);
    return match;
  }
}
