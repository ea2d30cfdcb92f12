package access

import (
	"context"
	_ "embed"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

func checkPassword(user string, password secret.String) error {
	switch n := utf8.RuneCountInString(password.Reveal()); {
	case password == secret.String{}:
		return nil
	case realmOf(user) != "pve":
		return errors.New("passwords can be set only for the realm \"pve\": set this user's password on each node, or in the directory service")
	case n < 8 || n > 64:
		return errors.New("a password must have 8 to 64 characters")
	case strings.ContainsAny(password.Reveal(), "\r\n\x00"):
		return errors.New("a password must be one line")
	}
	return nil
}

// comparePassword hashes standard input with the salt of user $1. Neither hash leaves the node. Proxmox VE writes only
// the scheme $5$.
//
//go:embed password_compare.sh
var comparePassword string

func hasPassword(ctx context.Context, s *reconcile.Session, step reconcile.Step, _ string, value []secret.String) (bool, error) {
	out, err := read(ctx, s, "/etc/pve/priv/shadow.cfg", transport.Command{
		Script: shellfile.Fill(comparePassword), Argv: []string{strings.TrimSuffix(step.Want.Key, "@pve")}, Stdin: []byte(value[0].Reveal() + "\n"),
	})
	return out == "same", err
}
