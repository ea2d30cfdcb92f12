package pvetool

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// Invalid is the refusal of one parameter.
func Invalid(name, problem string) error {
	return &ParamError{Head: "Parameter verification failed.", Lines: []string{name + ": " + problem}}
}

// WantsJSON reports whether --output-format asks for JSON.
func (o Options) WantsJSON() bool { return strings.HasPrefix(o.Values["output-format"], "json") }

// Subcommand is a subcommand that calls one path of the API.
type Subcommand struct {
	Verb, Path string
	// Argument names the words after the subcommand, separated by blanks: each a part of Path in braces, or else an option.
	Argument string
	// Fixed are further options of every call.
	Fixed []string
	// Columns are those of the table for a list, without --output-format.
	Columns []string
}

// PerlStart is what each of Proxmox's tools needs to load its modules (measured on pve-manager 9.2.11).
const PerlStart = time.Second

// Tool makes a program like pveum, whose subcommands have two or three words.
func (a *API) Tool(commands map[string]Subcommand) machine.Program {
	return func(ctx context.Context, p *machine.Proc) int {
		if p.UID != 0 {
			return Die(p, ExitDie, "please run as root")
		}
		if p.Machine.Sleep(ctx, PerlStart) != nil {
			return ExitKilled
		}
		args := p.Args()
		words := min(3, len(args))
		if _, long := commands[strings.Join(args[:words], " ")]; !long {
			words = min(2, words)
		}
		name := strings.Join(args[:words], " ")
		c, ok := commands[name]
		if !ok || len(args) < 2 {
			return Die(p, ExitDie, "'%s %s' is not simulated; the lab has: %s", p.Name(), name, strings.Join(slices.Sorted(maps.Keys(commands)), ", "))
		}
		route, request, perr := a.request(c, args[words:])
		if perr != nil {
			return Usage(p, perr, p.Name()+" "+name+" [OPTIONS]")
		}
		request.Proc = p
		body, err := route.Do(ctx, request)
		if err != nil {
			return Die(p, ExitDie, "%s", strings.TrimSpace(err.Error()))
		}
		if rows, ok := body.([]Object); ok && !request.Options.WantsJSON() {
			p.Printf("%s", objectTable(c.Columns, rows))
		} else if body != nil {
			p.Printf("%s", encode(body, request.Options.Values["output-format"]))
		}
		return 0
	}
}

func (a *API) request(c Subcommand, args []string) (Route, Request, *ParamError) {
	route, names, _ := a.find(c.Verb, c.Path)
	known := map[string]Option{"output-format": {}}
	maps.Copy(known, route.Options)
	args = slices.Concat(args, c.Fixed)
	for i, arg := range args { // Getopt::Long takes abbreviations, and the manual uses them: -user, -role
		if _, plural := known[strings.TrimLeft(arg, "-")+"s"]; plural && strings.HasPrefix(arg, "-") {
			args[i] += "s"
		}
	}
	o, perr := Parse(args, known)
	switch want := strings.Fields(c.Argument); {
	case perr != nil:
	case len(o.Positional) < len(want):
		perr = &ParamError{Head: "not enough arguments"}
	case len(o.Positional) > len(want):
		perr = &ParamError{Head: "too many arguments"}
	default:
		for i, name := range want {
			if known[name].Check != nil && known[name].Check(o.Positional[i]) != "" {
				perr = &ParamError{Head: "Parameter verification failed.", Lines: []string{name + ": " + known[name].Check(o.Positional[i])}}
			}
			names[name], o.Values[name] = o.Positional[i], o.Positional[i]
		}
	}
	return route, Request{Path: names, Options: o}, perr
}

func objectTable(columns []string, objects []Object) string {
	rows := make([][]string, len(objects))
	for i, o := range objects {
		rows[i] = make([]string, len(columns))
		for j, column := range columns {
			if value, ok := o[column]; ok {
				rows[i][j] = fmt.Sprint(value)
			}
		}
	}
	return Table(columns, rows)
}
