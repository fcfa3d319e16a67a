// Runs one Node.js handler for sluice_runner.py, which describes the lines that the two exchange.
//
// Arguments: the file of a CommonJS or ES module, the export in it, and the descriptor of the socket.
'use strict';

const net = require('net');
const readline = require('readline');
const url = require('url');
const util = require('util');

const [file, exported, descriptor] = process.argv.slice(2);
const runner = new net.Socket({ fd: Number(descriptor) });
let finishCurrent = null; // of the call that is under way

// Libraries and other realms make errors that are no instances of Error.
function isError(value) {
  return util.types.isNativeError(value) || value instanceof Error ||
    ['name', 'message', 'stack'].every((member) => value?.[member] && typeof value[member] === 'string');
}

function errorJson(error, type) {
  try {
    return JSON.stringify(isError(error)
      ? { errorType: type || error.name, errorMessage: error.message, trace: error.stack?.split('\n') ?? [] }
      : { errorType: type || typeof error, errorMessage: error.toString(), trace: [] });
  } catch {
    return JSON.stringify({ errorType: type || 'handled', errorMessage: 'the error cannot be read' });
  }
}

function resultLine(result) {
  try {
    return 'R' + (JSON.stringify(result) || 'null');
  } catch (error) {
    return 'E' + errorJson(error, 'Runtime.MarshalError');
  }
}

// A handler that answers later may return a timer or a request by the way, and that is not its result.
function isData(value) {
  return value !== undefined && (Object(value) !== value || Array.isArray(value) || value.constructor === Object);
}

function contextOf(call, callback) {
  const name = process.env.AWS_LAMBDA_FUNCTION_NAME;
  return {
    functionName: name,
    functionVersion: '$LATEST',
    invokedFunctionArn: call.arn,
    memoryLimitInMB: process.env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE || '128',
    awsRequestId: call.requestId,
    logGroupName: `/aws/lambda/${name}`,
    logStreamName: String(process.pid),
    clientContext: call.clientContext || undefined,
    callbackWaitsForEmptyEventLoop: false,
    getRemainingTimeInMillis: () => Math.max(0, call.deadlineMs - Date.now()),
    done: callback,
    succeed: (result) => callback(null, result),
    fail: (error) => callback(error ?? 'handled'),
  };
}

function invoke(handler, call) {
  const finish = (line) => {
    if (finishCurrent === finish) { // only the first answer of a call counts
      finishCurrent = null;
      runner.ref().write(line + '\n');
    }
  };
  const succeed = (result) => finish(resultLine(result));
  const fail = (error) => finish('E' + errorJson(error));
  const callback = (error, result) => (error === null || error === undefined ? succeed(result) : fail(error));

  finishCurrent = finish;
  runner.unref(); // so that beforeExit comes when the handler has nothing left to wait for
  process.env._X_AMZN_TRACE_ID = call.traceId;
  try {
    const result = handler(JSON.parse(call.event), contextOf(call, callback), callback);
    if (result && typeof result.then === 'function') {
      result.then(succeed, (error) => fail(error ?? 'handled'));
    } else if (handler.length < 3 && isData(result)) {
      succeed(result);
    }
  } catch (error) {
    fail(error);
  }
}

// After an error that nothing has caught, the state of the process is unknown.
function giveUp(error, type) {
  console.error(error);
  if (finishCurrent === null) {
    process.exit(1);
  }
  finishCurrent('X' + errorJson(error, type));
}

// import() would show a CommonJS module's exports as its `default`, in place of exports.default.
async function moduleOf() {
  try {
    if (!file.endsWith('.mjs')) {
      return require(file);
    }
  } catch (error) {
    if (!['ERR_REQUIRE_ESM', 'ERR_REQUIRE_ASYNC_MODULE'].includes(error?.code)) {
      throw error;
    }
  }
  return import(url.pathToFileURL(require.resolve(file)).href);
}

async function load() {
  const loaded = await moduleOf();
  const find = (root) => exported.split('.').reduce((object, name) => object && object[name], root);
  const handler = [loaded, loaded?.default, { default: loaded }].map(find).find((found) => typeof found === 'function');
  if (handler === undefined) {
    throw Object.assign(new Error(`${file} exports no function ${exported}`), { name: 'Runtime.HandlerNotFound' });
  }
  return handler;
}

function loadErrorType(error) {
  if (error instanceof SyntaxError) {
    return 'Runtime.UserCodeSyntaxError';
  }
  return error?.code === 'MODULE_NOT_FOUND' ? 'Runtime.ImportModuleError' : undefined;
}

// The handler has nothing left to wait for, and has not answered.
function unansweredLine(handler) {
  return handler.constructor?.name === 'AsyncFunction'
    ? 'E' + errorJson("the handler's promise was never settled", 'Runtime.NodeJsExit') : 'Rnull';
}

runner.on('close', () => process.exit(0));
load().then((handler) => {
  process.on('beforeExit', () => finishCurrent && finishCurrent(unansweredLine(handler)));
  process.on('uncaughtException', (error) => giveUp(error));
  process.on('unhandledRejection', (reason) => {
    giveUp(Object.assign(new Error(reason), { reason }), 'Runtime.UnhandledPromiseRejection');
  });
  readline.createInterface({ input: runner }).on('line', (line) => invoke(handler, JSON.parse(line)));
  runner.write('R\n');
}, (error) => runner.write('E' + errorJson(error, loadErrorType(error)) + '\n'));
