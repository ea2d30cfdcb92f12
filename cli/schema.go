package cli

import (
	"fmt"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

func newSchemaCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "schema", Short: "Print the JSON schema of site files, for editors",
		Long: long(`Prints a JSON schema (2020-12) of every block and module argument in HCL's JSON syntax, for editors, linters and
generators. If your editor supports language servers, use "pxrun lsp".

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
