package precheck

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed judge.pl
var program string

// request is a call as the program reads it. Params has the values of secrets too, and Secrets names them.
type request struct {
	Method  string     `json:"method"`
	Path    string     `json:"path"`
	Type    string     `json:"type"`
	Params  url.Values `json:"params"`
	Secrets []string   `json:"secrets,omitempty"`
}

// answer is what the program prints. Many faults share a list of names.
type answer struct {
	Faults []struct {
		Call              uint
		Name, Text, Among string
	}
	Names map[string][]string
}

// judge runs the program on a node, and gives the questions their faults.
func judge(ctx context.Context, host string, questions []*question) error {
	var requests []request
	var askers []*question
	for _, q := range questions {
		for _, c := range q.Calls {
			r, params := c.Command().Request, url.Values{}
			maps.Copy(params, r.Reveal())
			requests = append(requests, request{r.Method, r.Path, q.Type, params, slices.Sorted(maps.Keys(r.Secrets))})
			askers = append(askers, q)
		}
	}
	input, err := json.Marshal(requests)
	if err != nil {
		return err
	}
	c := transport.Command{Script: "# check options\nexec perl -e \"$1\"", Argv: []string{program}, Stdin: input}
	r, err := members.Exec(ctx, questions[0].t, host, c)
	if err != nil {
		return err
	}
	var a answer
	if err := json.Unmarshal(r.Stdout, &a); err != nil {
		return fmt.Errorf("unexpected response: %w", err)
	}
	for _, f := range a.Faults {
		if f.Call >= uint(len(requests)) {
			return fmt.Errorf("unexpected response: there is no call %d", f.Call)
		}
		q := askers[f.Call]
		q.faults = append(q.faults, fault{requests[f.Call], f.Name, f.Text, a.Names[f.Among]})
	}
	return nil
}
