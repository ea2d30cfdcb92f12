package cli

import (
	"errors"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// useInputParsers makes all duration and list flags read their values as files and scripts do.
func useInputParsers(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "duration":
			f.Value = durationFlag{f.Value}
			if d, err := time.ParseDuration(f.DefValue); err == nil { // else the flag has its own text, such as 90d
				f.DefValue = humanize.Span(d)
			}
		case "stringSlice":
			f.Value = listFlag{f.Value}
		default:
			return
		}
		if f.DefValue == "0s" || f.DefValue == "[]" { // help hides these only for pflag's own types
			f.DefValue = ""
		}
	})
	for _, sub := range cmd.Commands() {
		useInputParsers(sub)
	}
}

type durationFlag struct{ pflag.Value }

func (f durationFlag) Set(text string) error {
	d, err := input.Duration(text)
	if err != nil {
		return err
	}
	if d < 0 {
		return errors.New("a duration must not be negative")
	}
	return f.Value.Set(d.String())
}

type listFlag struct{ pflag.Value }

func (f listFlag) Set(text string) error {
	items := input.List(text)
	if len(items) == 0 && text != "" { // an empty --limit selects every host
		return errors.New("the list has no items")
	}
	return f.Value.Set(strings.Join(items, ","))
}
