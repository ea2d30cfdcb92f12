package packages

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/transport"
)

//go:embed inputs.sh
var inputsScript string

var inputsCommand = transport.Command{Script: inputsScript}

// parseInputs reads the output of inputsCommand. The digest is "" if it has failed.
func parseInputs(r transport.Result) (digest string, downloaded []string) {
	if r.Exit != 0 {
		return "", nil
	}
	lines := strings.Split(r.Out(), "\n")
	return strings.TrimSuffix(lines[0], "  -"), lines[1:]
}

// solutionReads are the reads whose answers depend only on what inputs.sh digests.
func solutionReads() []frame.Read { return Select("policy", "origins", "simulation", "held") }

// solution is what apt answers to solutionReads, with all archives that the upgrade installs.
type solution struct {
	Texts    map[string]string `json:"texts"`
	Archives []Archive         `json:"archives"`
	Seal     string            `json:"seal"`
	// failed has the status of each read that failed. Such a solution is not kept.
	failed map[string]int
}

// answers are those to solutionReads and to uris. As for apt, a file of the right name and size is downloaded.
func (s solution) answers(downloaded []string) map[string]frame.Answer {
	var uris []byte
	for _, a := range s.Archives {
		if !slices.Contains(downloaded, fmt.Sprint(a.Bytes, " ", a.File)) {
			uris = fmt.Appendf(uris, "'%s' %s %d\n", a.URI, a.File, a.Bytes)
		}
	}
	answers := map[string]frame.Answer{"uris": {Text: uris}}
	for name, text := range s.Texts {
		answers[name] = frame.Answer{Text: []byte(text), RC: s.failed[name]}
	}
	return answers
}

// solve simulates once. apt-get --print-uris would work the upgrade out again, so the archives come from apt's records.
func solve(ctx context.Context, conn transport.Conn, inputs string) (solution, error) {
	s := solution{Texts: map[string]string{}, failed: map[string]int{}}
	answers, err := frame.Ask(ctx, conn, transport.Command{Script: frame.Script(solutionReads()...), Timeout: 7 * time.Minute})
	for name, a := range answers.All() {
		if s.Texts[name] = string(a.Text); a.RC != 0 {
			s.failed[name] = a.RC
		}
	}
	if err != nil || s.failed["simulation"] != 0 {
		return s, err
	}
	sim, err := ParseSimulation(s.Texts["simulation"])
	if err != nil {
		return s, err
	}
	show, sources := []string{"apt-cache", "show"}, []string{"apt-cache", "madison"}
	for _, p := range sim.Installs {
		show, sources = append(show, p.Name+":"+p.Arch+"="+p.To), append(sources, p.Name+":"+p.Arch)
	}
	r, err := conn.Batch(ctx, []transport.Command{{Argv: show}, {Argv: sources}, inputsCommand})
	if err != nil {
		return s, err
	}
	if after, _ := parseInputs(r[2]); after != inputs {
		return s, errors.New("apt's files have changed during the simulation")
	}
	s.Archives, err = archivesOf(sim.Installs, r[0].Out(), r[1].Out())
	return s, err
}

// archivesOf reads the output of apt-cache show and apt-cache madison. apt takes the first source of a version.
func archivesOf(installs []Change, records, sources string) ([]Archive, error) {
	from, sizes := map[string]string{}, map[string]int64{}
	for _, line := range slices.Backward(strings.Split(sources, "\n")) {
		if f := strings.Fields(line); len(f) > 5 && f[len(f)-1] == "Packages" { // NAME[:ARCH] | VERSION | URI … Packages
			name, _, _ := strings.Cut(f[0], ":")
			from[name+" "+f[2]] = f[4]
		}
	}
	for _, record := range slices.Backward(strings.Split(records, "\n\n")) {
		field := func(name string) string {
			_, rest, _ := strings.Cut("\n"+record, "\n"+name+": ")
			value, _, _ := strings.Cut(rest, "\n")
			return value
		}
		sizes[Change{Name: field("Package"), To: field("Version"), Arch: field("Architecture")}.File()] = number(field("Size"))
	}
	archives := make([]Archive, len(installs))
	for i, p := range installs {
		archives[i] = Archive{URI: from[p.Name+" "+p.To], File: p.File(), Bytes: sizes[p.File()]}
		if archives[i].URI == "" || archives[i].Bytes == 0 {
			return nil, fmt.Errorf("apt-cache does not know the archive %s", p.File())
		}
	}
	return archives, nil
}
