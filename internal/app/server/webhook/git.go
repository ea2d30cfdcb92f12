package webhook

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/git"
)

const gitTimeout = 2 * time.Minute

// checkout is a git work tree. It runs the git program, so the operator's credentials and settings apply.
type checkout struct {
	root    string
	environ []string
	upstream
}

// upstream is a remote, a ref there, and the local ref that mirrors it.
type upstream struct{ remote, branch, tracking string }

// openCheckout finds the work tree that tracks a file or folder.
func openCheckout(ctx context.Context, path string, environ []string) (*checkout, error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}
	c := &checkout{root: path, environ: git.Environ(environ)}
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		c.root = filepath.Dir(path)
	}
	if _, err := c.git(ctx, "ls-files", "--error-unmatch", "--", path); err != nil {
		return nil, fmt.Errorf("%s must be tracked in a git checkout: %w", path, err)
	}
	if c.root, err = c.git(ctx, "rev-parse", "--show-toplevel"); err != nil {
		return nil, err
	}
	c.upstream, err = c.readUpstream(ctx)
	return c, err
}

func (c *checkout) git(ctx context.Context, args ...string) (string, error) {
	out, err := git.Command{Dir: c.root, Environ: c.environ, Timeout: gitTimeout}.Run(ctx, args...)
	return strings.TrimSpace(string(out)), err
}

func (c *checkout) readUpstream(ctx context.Context) (upstream, error) {
	branches, err := c.git(ctx, "for-each-ref", "--format=%(HEAD) %(upstream:remotename) %(upstream:remoteref) %(upstream)", "refs/heads")
	if err != nil {
		return upstream{}, err
	}
	for line := range strings.Lines(branches) {
		if f := strings.Fields(line); len(f) == 4 && f[0] == "*" && f[1] != "." {
			return upstream{f[1], f[2], f[3]}, nil
		}
	}
	return upstream{}, fmt.Errorf("%s is not on a branch with an upstream; see git branch --set-upstream-to", c.root)
}

// fetch returns the head of the upstream branch.
func (c *checkout) fetch(ctx context.Context) (string, error) {
	if _, err := c.git(ctx, "fetch", "--quiet", "--no-tags", "--no-recurse-submodules", "--", c.remote, "+"+c.branch+":"+c.tracking); err != nil {
		return "", err
	}
	return c.git(ctx, "rev-parse", "--verify", c.tracking)
}

// precedes reports whether a commit is known to be another one or its ancestor.
func (c *checkout) precedes(ctx context.Context, commit, later string) bool {
	_, err := c.git(ctx, "merge-base", "--is-ancestor", commit, later)
	return err == nil
}

// cleanHead returns the commit that is checked out, if the files are exactly its own. An untracked file would be loaded too.
func (c *checkout) cleanHead(ctx context.Context) (string, error) {
	if now, err := c.readUpstream(ctx); err != nil {
		return "", err
	} else if now != c.upstream {
		return "", fmt.Errorf("the checkout now follows %s, not %s; switch back to the original branch, or restart the server", now.tracking, c.tracking)
	}
	if changes, err := c.git(ctx, "status", "--porcelain", "--untracked-files=normal", "--ignore-submodules=none"); err != nil {
		return "", err
	} else if changes != "" {
		return "", fmt.Errorf("the checkout has local changes (%s); remove them, then resend the webhook from your Git server", git.Excerpt(changes))
	}
	return c.git(ctx, "rev-parse", "HEAD")
}

// verify returns an error unless the files are those of the commit.
func (c *checkout) verify(ctx context.Context, commit string) error {
	head, err := c.cleanHead(ctx)
	if err == nil && head != commit {
		return fmt.Errorf("the checkout was moved to %.12s", head)
	}
	return err
}

// fastForward never discards or merges local work. It changes nothing unless accept agrees.
func (c *checkout) fastForward(ctx context.Context, commit string, accept func() error) error {
	head, err := c.cleanHead(ctx)
	if err != nil || head == commit {
		return err
	}
	if !c.precedes(ctx, head, commit) {
		return fmt.Errorf("the checkout has diverged: its commit %.12s is not in %s; reset the checkout, then resend the webhook from your Git server", head, c.tracking)
	}
	if err := accept(); err != nil {
		return err
	}
	// A shutdown must not leave the files half updated.
	if _, err := c.git(context.WithoutCancel(ctx), "merge", "--quiet", "--ff-only", "--no-overwrite-ignore", commit); err != nil {
		return err
	}
	return c.verify(ctx, commit)
}

// holds reports whether a path lies in the work tree.
func (c *checkout) holds(path string) bool {
	_, ok := c.within(path)
	return ok
}

// within gives a path relative to the work tree, and whether it lies there.
func (c *checkout) within(path string) (string, bool) {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	relative, err := filepath.Rel(c.root, path)
	return relative, err == nil && filepath.IsLocal(relative)
}
