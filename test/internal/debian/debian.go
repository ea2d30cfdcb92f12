// Package debian asks this computer for what tests against real programs need.
package debian

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// Require names the packages that are not installed.
func Require(ctx context.Context, packages []string) error {
	var missing []string
	for _, name := range packages {
		status, err := exec.CommandContext(ctx, "dpkg-query", "-W", "-f", "${Status}", name).Output()
		if err != nil || !strings.HasSuffix(string(status), "ok installed") {
			missing = append(missing, name)
		}
	}
	if missing != nil {
		return fmt.Errorf("these tests need more of Debian's packages: apt-get install %s", strings.Join(missing, " "))
	}
	return nil
}

// Mirror is the first of apt's sources that has main of a release of Debian.
func Mirror(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--no-release-info",
		"--format", "$(RELEASE) $(REPO_URI)", "Component: main").Output()
	for line := range strings.Lines(string(out)) {
		suite, uri, _ := strings.Cut(strings.TrimSpace(line), " ")
		if slices.Contains([]string{"bookworm", "trixie", "stable"}, suite) && strings.Contains(uri, "debian") {
			return uri, nil
		}
	}
	return "", errors.Join(errors.New("these tests need a mirror of Debian 12 or 13 among apt's sources"), err)
}
