// Command pack turns a built pxrun into a Debian package and an archive. It runs in the root of the source tree that the binary
// was built from, and needs dpkg-deb for the package.
package main

import (
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/internal/base/version"
)

func main() {
	linked := flag.String("version", "", "the version that the linker was given, if any")
	out := flag.String("out", "dist", "the output folder")
	flag.Parse()
	syscall.Umask(0o022)
	if err := run(flag.Arg(0), *linked, *out); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

// release is what is packaged.
type release struct {
	version, os, arch string
	time              time.Time // of all files, so that the same source gives the same bytes
}

var versionForm = regexp.MustCompile(`^\d[A-Za-z0-9.+-]*$`)

func describe(build *buildinfo.BuildInfo, linked string) (release, error) {
	v := version.Of(linked, build)
	if !versionForm.MatchString(v.Version) {
		return release{}, fmt.Errorf("cannot package version %q: build in a git clone (not a linked work tree), or run make package VERSION=1.2.3", v.Version)
	}
	r := release{version: v.Version, time: time.Now()}
	if seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64); err == nil {
		r.time = time.Unix(seconds, 0)
	} else if at, err := time.Parse(time.RFC3339, v.Time); err == nil {
		r.time = at
	}
	r.time = r.time.UTC().Truncate(time.Second)
	for _, s := range build.Settings {
		switch s.Key {
		case "GOOS":
			r.os = s.Value
		case "GOARCH":
			r.arch = s.Value
		}
	}
	return r, nil
}

func run(binary, linked, out string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	build, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	r, err := describe(build, linked)
	if err != nil {
		return err
	}
	files, err := contents(ctx, binary, r)
	if err != nil {
		return err
	}
	if files[docDir+"copyright"], err = licenses(ctx, build); err != nil {
		return err
	}
	if err := writeArchive(out, r, files); err != nil {
		return err
	}
	if r.os == "linux" {
		err = writeDeb(ctx, out, r, files)
	}
	return errors.Join(err, writeChecksums(out))
}

// writeChecksums covers the packages of earlier runs too: a release has several architectures.
func writeChecksums(out string) error {
	names, err := fs.Glob(os.DirFS(out), "pxrun_*")
	if err != nil {
		return err
	}
	var sums []byte
	for _, name := range names {
		data, err := fs.ReadFile(os.DirFS(out), name)
		if err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(data), name)
		fmt.Fprintln(os.Stdout, filepath.Join(out, name))
	}
	return tree{"SHA256SUMS": sums}.write(out)
}

func output(cmd *exec.Cmd) (string, error) {
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd.Args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}
