// Package perl has the habits that all of Proxmox's programs have from their common Perl libraries.
package perl

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// Bool is a truth as Proxmox shows it: 1 or 0.
func Bool(on bool) int {
	if on {
		return 1
	}
	return 0
}

// List takes a list value apart.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; \x00", r) })
}

// Tool makes a program that only root may run, and that loads its modules first.
func Tool(main machine.Program) machine.Program {
	return func(ctx context.Context, p *machine.Proc) int {
		if p.UID != 0 {
			return pvetool.Die(p, pvetool.ExitDie, "please run as root")
		}
		if p.Machine.Sleep(ctx, pvetool.PerlStart) != nil {
			return pvetool.ExitKilled
		}
		return main(ctx, p)
	}
}

// WithoutPmxcfs ends a tool that needs the cluster file system while that is down.
func WithoutPmxcfs(p *machine.Proc) int {
	for try := 1; try <= 3; try++ {
		fmt.Fprintf(p.Stderr, "ipcc_send_rec[%d] failed: Connection refused\n", try)
	}
	const refused = 111
	return pvetool.Die(p, refused, "Unable to load access control list: Connection refused")
}

// AnyNumber of words is taken by Parse.
const AnyNumber = -1

// Parse reads the options of a command that takes a number of words beside them.
func Parse(args []string, known map[string]pvetool.Option, words int) (pvetool.Options, *pvetool.ParamError) {
	o, err := pvetool.Parse(args, known)
	switch {
	case err != nil || words == AnyNumber:
	case len(o.Positional) < words:
		err = &pvetool.ParamError{Head: "not enough arguments"}
	case len(o.Positional) > words:
		err = &pvetool.ParamError{Head: "too many arguments"}
	}
	return o, err
}

// Refused is the refusal of parameters, with a line for each: "name: problem". It is nil without lines.
func Refused(lines ...string) *pvetool.ParamError {
	if len(lines) == 0 {
		return nil
	}
	return &pvetool.ParamError{Head: "Parameter verification failed.", Lines: lines}
}
