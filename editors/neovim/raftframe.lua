-- Scenario files in Neovim 0.11 or later. Copy this file to ~/.config/nvim/plugin/.
vim.filetype.add({ extension = { scenario = "scenario" } })

vim.lsp.config("raftframe", {
  cmd = { "raftframe", "lsp" },
  filetypes = { "scenario" },
  root_markers = { "pyproject.toml", ".git" },
  on_attach = function(_, buffer)
    vim.bo[buffer].commentstring = "# %s"
    vim.bo[buffer].expandtab, vim.bo[buffer].shiftwidth = true, 2
    vim.lsp.inlay_hint.enable(true, { bufnr = buffer })
    if vim.lsp.codelens.enable then
      vim.lsp.codelens.enable(true, { bufnr = buffer })
    end
  end,
})
vim.lsp.enable("raftframe")
