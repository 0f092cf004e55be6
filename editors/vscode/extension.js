// Starts `raftframe lsp` for scenario files. The server has all features; this file only finds it.
"use strict";

const fs = require("node:fs");
const path = require("node:path");
const vscode = require("vscode");
const { LanguageClient } = require("vscode-languageclient/node");

let client;

function findProgram() {
  const folders = (vscode.workspace.workspaceFolders ?? []).map((folder) => folder.uri.fsPath);
  const chosen = vscode.workspace.getConfiguration("raftframe").get("path");
  if (chosen) {
    return path.basename(chosen) === chosen ? chosen : path.resolve(folders[0] ?? ".", chosen);
  }
  const program = process.platform === "win32" ? "Scripts/raftframe.exe" : "bin/raftframe";
  const candidates = folders.flatMap((folder) => [".venv", "venv"].map((name) => path.join(folder, name, program)));
  return candidates.find((file) => fs.existsSync(file)) ?? "raftframe";
}

async function stop() {
  const running = client;
  client = undefined;
  if (running?.isRunning()) {
    await running.stop();
  }
}

async function start() {
  await stop();
  if (!vscode.workspace.isTrusted) {
    return;
  }
  const command = findProgram();
  const documentSelector = [{ language: "scenario" }];
  client = new LanguageClient("raftframe", "raftframe", { command, args: ["lsp"] }, { documentSelector });
  try {
    await client.start();
  } catch {
    vscode.window.showErrorMessage(
      `${command} lsp did not start. Install it with pip install 'raftframe[lsp]', or set raftframe.path.`,
    );
  }
}

// The explorer reads the file from the disk, so it is saved first.
async function exploreAtCursor(editor) {
  await editor.document.save();
  const line = editor.selection.active.line + 1;
  await vscode.commands.executeCommand("raftframe.explore", editor.document.uri.toString(), line);
}

function runFile(editor) {
  return vscode.commands.executeCommand("raftframe.run", editor.document.uri.toString());
}

exports.activate = (context) => {
  context.subscriptions.push(
    vscode.commands.registerTextEditorCommand("raftframe.runFile", runFile),
    vscode.commands.registerTextEditorCommand("raftframe.exploreAtCursor", exploreAtCursor),
    vscode.commands.registerCommand("raftframe.restart", start),
    vscode.workspace.onDidGrantWorkspaceTrust(start),
    vscode.workspace.onDidChangeConfiguration((change) => change.affectsConfiguration("raftframe.path") && start()),
  );
  return start();
};

exports.deactivate = stop;
