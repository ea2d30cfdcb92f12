package cli

import (
	"github.com/pxrun/pxrun/internal/app/lsp"
	"github.com/spf13/cobra"
)

func newLSPCommand(a *app) *cobra.Command {
	var o siteOptions
	cmd := &cobra.Command{
		Use: "lsp", Short: "Run the language server for editors",
		Long: long(`Runs a language server (LSP) for your editor, on standard input and output. The server reports the same problems as
"pxrun validate", completes names, shows documentation, finds declarations, and formats files. It does not connect to
hosts or read secrets.

The site is read from -i, or from the folder of the open file. See docs/guides/editors.md.`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return lsp.Serve(cmd.Context(), a.controller(networkOptions{}), o.request(a), a.In, a.Out)
		},
	}
	o.flags(cmd.Flags())
	return cmd
}
