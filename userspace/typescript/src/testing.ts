// The test fixture, imported as `@sluice/client/testing`: a temporary local cluster from `sluice dev`.
/// <reference lib="esnext.disposable" preserve="true" />
import { execFile, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { ConfigError, UnavailableError } from './errors.js';
import { type Abortable, ABORTABLE_RULES, checkOptions, FLAG, integer, type Rules, TEXT } from './options.js';
import { abortable } from './wait.js';

/** The options of `startCluster`. */
export interface TestClusterOptions extends Abortable {
  /** Six nodes form two regions. Default: 1. */
  nodes?: 1 | 3 | 6 | undefined;
  /** Requires TLS and client certificates, and turns UDP off. */
  tls?: boolean | undefined;
  /** Keeps the data in this directory. Default: a temporary directory. */
  dir?: string | undefined;
  /** The path of the program `sluice`. Default: from `$PATH`. */
  command?: string | undefined;
}

/** A node of a test cluster. `ingest` and `udp` are `host:port`, and `http` is a URL. */
export interface TestNode {
  id: number;
  region: number;
  ingest: string;
  udp: string | null;
  http: string;
}

/** A running cluster. It also stops when this process exits. */
export interface TestCluster extends AsyncDisposable {
  /** The option `profile` for producers and consumers. */
  readonly profile: string;
  /** The URL of the web console. */
  readonly console: string;
  readonly nodes: readonly [TestNode, ...TestNode[]];
  /** Kills a node, as a crash would. */
  killNode(node: number | 'leader'): Promise<void>;
  /** Starts a killed node again. */
  startNode(node: number): Promise<void>;
  /** Stops all nodes, and waits until they have exited. */
  close(): Promise<void>;
}

const RULES: Rules<TestClusterOptions> = {
  ...ABORTABLE_RULES, nodes: integer(1, 6), tls: FLAG, dir: TEXT, command: TEXT,
};
const LOG_CHARS_MAX = 4096;

/** Starts a cluster on free ports, and resolves when it gives receipts. */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkOptions(options, RULES);
  const { command = 'sluice', nodes = 1, tls, dir, signal } = options;
  const args = ['dev', '--json', '--port', '0', '--nodes', String(nodes)];
  if (tls) args.push('--tls');
  if (dir) args.push('--dir', dir);

  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const exited = new Promise((resolve) => child.once('close', resolve));
  const close = async () => {
    if (child.pid !== undefined) child.kill('SIGTERM');
    await exited;
  };
  let log = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => { log = (log + text).slice(-LOG_CHARS_MAX); });
  const firstLine = new Promise<string>((resolve, reject) => {
    createInterface(child.stdout).once('line', resolve);
    child.on('error', (cause) => reject(new ConfigError(`cannot run '${command}': ${cause.message}`, { cause })));
    void exited.then(() => reject(new UnavailableError(`'${command} dev' has exited: ${log.trim()}`)));
  });

  try {
    const line = await abortable(firstLine, signal);
    const started = JSON.parse(line) as Pick<TestCluster, 'profile' | 'console' | 'nodes'>;
    const control = (action: string) => async (node: number | string) => {
      await promisify(execFile)(command, ['dev', action, String(node), '--profile', started.profile]);
    };
    return { ...started, killNode: control('kill'), startNode: control('start'), close, [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
}
