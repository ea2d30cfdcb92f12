package machine

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"
)

// proxmoxTools are the Perl programs that read their arguments with PVE::CLIHandler.
var proxmoxTools = []string{"ha-manager", "pct", "pveceph", "pvecm", "pvenode", "pvesh", "pvesm", "pvesr", "pveum", "qm", "vzdump"}

// IsPerl reports whether a program of that name starts Perl.
func IsPerl(name string) bool {
	return slices.Contains(proxmoxTools, name) || slices.Contains([]string{"perl", "pve8to9", "pvesubscription", "pveversion", "pve-firewall"}, name)
}

// decodingArguments makes a Proxmox tool see its arguments through the locale (pve-common 9.2.1, JSONSchema.pm, get_options).
// Other programs are returned unchanged.
func decodingArguments(name string, program Program) Program {
	if !slices.Contains(proxmoxTools, name) {
		return program
	}
	return func(ctx context.Context, p *Proc) int {
		decoded := make([]string, len(p.Argv))
		for i, arg := range p.Argv {
			decoded[i] = p.DecodeLocale(arg)
		}
		p.Argv = decoded
		return program(ctx, p)
	}
}

// DecodeLocale replaces each byte that is invalid in the process's locale with U+FFFD, as Perl's Encode::Locale does.
// Without a locale variable, the default of an installed node applies.
func (p *Proc) DecodeLocale(text string) string {
	if isUTF8Locale(cmp.Or(p.locale(), "en_US.UTF-8")) {
		return string([]rune(text))
	}
	var b strings.Builder
	for _, c := range []byte(text) {
		if c < utf8.RuneSelf {
			b.WriteByte(c)
		} else {
			b.WriteRune(utf8.RuneError)
		}
	}
	return b.String()
}

// locale is the locale that the environment names for character types.
func (p *Proc) locale() string { return cmp.Or(p.Env["LC_ALL"], p.Env["LC_CTYPE"], p.Env["LANG"]) }

func isUTF8Locale(name string) bool {
	_, charset, _ := strings.Cut(name, ".")
	return strings.EqualFold(charset, "UTF-8") || strings.EqualFold(charset, "utf8")
}
