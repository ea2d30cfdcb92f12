// Package lsp is the language server of `pxrun lsp`. It holds the protocol and the texts that an editor has open;
// package editor finds the answers, and the controller loads the site.
package lsp
