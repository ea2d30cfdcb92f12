package cli

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/spf13/cobra"
)

// tokenObject is a token in the JSON form. Only a new one has its text.
type tokenObject struct {
	Type string `json:"type"`
	access.Token
	Text string `json:"token,omitempty"`
}

func newTokenCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Create, list and revoke the server's tokens", Args: checked(cobra.NoArgs),
		Long: long(`Manages the tokens for the web interface and the API. Run these commands as the server's user, with its state folder.
Changes take effect without a restart.`, exitOK),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTokenCreateCommand(a), &cobra.Command{
		Use: "list", Short: "List the tokens", Args: checked(cobra.NoArgs),
		Long: long(`Lists the ID, person, role and expiry of each token.`, exitOK, exitFailed),
		RunE: func(*cobra.Command, []string) error { return a.listTokens() },
	}, &cobra.Command{
		Use: "revoke ID|PERSON", Short: "Revoke a token, or all tokens of a person", Args: checked(cobra.ExactArgs(1)),
		Long: long(`Revokes a token, or all tokens of a person, and closes their sessions and live views. Started runs continue.`, exitOK, exitFailed),
		RunE: func(_ *cobra.Command, args []string) error { return a.revokeTokens(args[0]) },
	})
	return cmd
}

func newTokenCreateCommand(a *app) *cobra.Command {
	var roleName string
	var lifetime time.Duration
	cmd := &cobra.Command{
		Use: "create PERSON", Short: "Create a token and print it once", Args: checked(cobra.ExactArgs(1)),
		Long: long(`Prints a new token, and stores only its hash. Its actions are recorded under the name PERSON. The roles are:

  look          can read everything except the audit log
  operate       can also create plans and control schedules, and can approve, reject, resume and cancel runs
  administer    can also apply plans, pass arguments, force a schedule to run and read the audit log`, exitOK, exitFailed),
		RunE: func(_ *cobra.Command, args []string) error {
			role, err := access.ParseRole(roleName)
			if err != nil {
				return invalid("%w", err)
			}
			token, err := access.NewToken(args[0], role, lifetime)
			if err != nil {
				return invalid("%w", err)
			}
			return a.createToken(token)
		},
	}
	cmd.Flags().StringVar(&roleName, "role", access.Look.String(), "the `ROLE`: look, operate or administer")
	cmd.Flags().DurationVar(&lifetime, "expires", 90*24*time.Hour, "how long the token is valid")
	cmd.Flags().Lookup("expires").DefValue = "90d"
	return cmd
}

func (a *app) createToken(t access.Token) error {
	tokens, err := a.openTokens()
	if err != nil {
		return err
	}
	text, err := tokens.Create(a.tokenIssuer(), t)
	if err != nil {
		return err
	}
	if a.global.json {
		return report.WriteObject(a.Out, tokenObject{"token", t, text})
	}
	if !a.global.quiet {
		fmt.Fprintf(a.Err, "Token %s gives %s the role %s until %s. The token is shown only once.\n", t.ID, t.Person, t.Role, tokenTime(t.Expires))
	}
	_, err = fmt.Fprintln(a.Out, text)
	return err
}

func (a *app) listTokens() error {
	tokens, err := a.openTokens()
	if err != nil {
		return err
	}
	all, err := tokens.List()
	switch {
	case a.global.json:
		for _, t := range all {
			err = errors.Join(err, report.WriteObject(a.Out, tokenObject{Type: "token", Token: t}))
		}
		return err
	case len(all) == 0:
		fmt.Fprintln(a.Out, "No tokens. Create one with: pxrun serve token create PERSON"+a.stateFlag())
		return err
	}
	var rows [][]string
	for _, t := range all {
		expires := tokenTime(t.Expires)
		if t.Expired() {
			expires += " (expired)"
		}
		rows = append(rows, []string{t.ID, t.Person, t.Role.String(), tokenTime(t.Created), expires})
	}
	return errors.Join(err, report.Table(a.Out, []string{"id", "person", "role", "created", "expires"}, rows, a.look(), "created"))
}

func (a *app) revokeTokens(which string) error {
	tokens, err := a.openTokens()
	if err != nil {
		return err
	}
	all, problems := tokens.List()
	all = slices.DeleteFunc(all, func(t access.Token) bool { return t.ID != which && t.Person != which })
	if len(all) == 0 && problems == nil { // the word is not repeated: it may be a whole token
		return invalid("no token has this ID or person\nSee: pxrun serve token list")
	}
	for _, t := range all {
		err := tokens.Revoke(a.tokenIssuer(), t)
		if err == nil && a.global.json {
			err = report.WriteObject(a.Out, tokenObject{Type: "token_revoked", Token: t})
		} else if err == nil {
			fmt.Fprintf(a.Out, "Revoked token %s of %s.\n", t.ID, t.Person)
		}
		problems = errors.Join(problems, err)
	}
	return problems
}

func (a *app) openTokens() (*access.Tokens, error) {
	dir, err := a.serverDir()
	if err != nil {
		return nil, err
	}
	audit, err := access.OpenAudit(dir)
	if err != nil {
		return nil, err
	}
	return access.OpenTokens(dir, audit)
}

func (a *app) tokenIssuer() access.Person { return access.Person{Name: a.owner(), Via: "command line"} }

func tokenTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }
