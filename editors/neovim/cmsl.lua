-- CMSL support for Neovim 0.7 or later. Copy this file to ~/.config/nvim/plugin.
-- It starts `cmsl lsp` when the first CMSL file is opened.

local group = vim.api.nvim_create_augroup("cmsl", {})
local server = { name = "cmsl", cmd = { "cmsl", "lsp" } }

-- Sets up the defaults that Neovim 0.11 provides. Existing key mappings are left unchanged.
local function prepare(buffer)
  vim.bo[buffer].commentstring = "// %s"
  vim.bo[buffer].omnifunc = "v:lua.vim.lsp.omnifunc"
  vim.bo[buffer].tagfunc = "v:lua.vim.lsp.tagfunc"
  local keys = { K = "hover", gra = "code_action", grn = "rename", grr = "references" }
  for key, action in pairs(keys) do
    if vim.fn.maparg(key, "n") == "" then
      vim.keymap.set("n", key, function() vim.lsp.buf[action]() end, { buffer = buffer })
    end
  end
end

local client
local function start(buffer)
  if vim.lsp.start then
    vim.lsp.start(server)
    return
  end
  -- Neovim 0.7 does not check whether the server is already running.
  if not (client and vim.lsp.get_client_by_id(client)) then
    client = vim.lsp.start_client(server)
  end
  if client then
    vim.lsp.buf_attach_client(buffer, client)
  end
end

vim.api.nvim_create_autocmd({ "BufNewFile", "BufRead" }, {
  group = group,
  pattern = "*.cmsl",
  command = "setfiletype cmsl",
})

vim.api.nvim_create_autocmd("FileType", {
  group = group,
  pattern = "cmsl",
  callback = function(event)
    prepare(event.buf)
    start(event.buf)
  end,
})
