package cli

import (
	"fmt"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

func newSchemaCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "schema", Short: "Write the JSON schema of the files, for editors",
		Long: long(`Writes a JSON schema (2020-12) of inventories and runbooks: every block, and every argument of every module, with what it is. It describes
files in HCL's JSON syntax, which is how editors, linters and generators look at HCL. "pxrun lsp" is for editors that know language servers.

  pxrun schema > pxrun.schema.json`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			text, err := runbooks.Language(a.Modules).JSON()
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "%s\n", text)
			return err
		},
	}
}
