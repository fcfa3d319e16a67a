// questions_duckdb.js - runs DuckDB 2.0 for questions_analyst.py, because npm has it and conda-forge does not.
//
// The argument is the database's file. Each line of stdin is an SQL statement as a JSON string. It gets a line with the
// seconds until DuckDB had the whole result in its own memory, and the result's first value.
"use strict";
const readline = require("node:readline");
const { DuckDBInstance } = require("@duckdb/node-api");

async function time(connection, sql) {
  const begun = performance.now();
  const result = await connection.run(sql);
  const rows = result.rowCount;
  const seconds = (performance.now() - begun) / 1000;
  return [seconds, rows > 0 ? String(result.getChunk(0).getColumnVector(0).getItem(0)) : ""];
}

async function main() {
  const instance = await DuckDBInstance.create(process.argv[2], { autoinstall_known_extensions: "false" });
  const connection = await instance.connect();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const answer = await time(connection, JSON.parse(line));
    globalThis.gc(); // frees the result now, and not while the next one is timed
    console.log(JSON.stringify(answer));
  }
  connection.closeSync();
  instance.closeSync();
}

main();
