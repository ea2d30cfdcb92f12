package cli

import (
	"github.com/pxrun/pxrun/internal/app/lsp"
	"github.com/spf13/cobra"
)

func newLSPCommand(a *app) *cobra.Command {
	var o siteOptions
	cmd := &cobra.Command{
		Use: "lsp", Short: "Run the language server for editors",
		Long: long(`Speaks the Language Server Protocol over standard input and output: editors start it. It reports problems while you type, as "pxrun
validate" does, completes blocks, arguments, modules and names, explains the word under the cursor, finds where it is declared, and formats.
It connects to nothing and reads no secrets. The site is what -i names, or else the folder of the file. See docs/guides/editors.md.`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return lsp.Serve(cmd.Context(), a.controller(networkOptions{}), o.request(a), a.In, a.Out)
		},
	}
	o.flags(cmd.Flags())
	return cmd
}
