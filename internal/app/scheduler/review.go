package scheduler

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	// reviewPrefix cannot begin the name of a schedule.
	reviewPrefix = "review@"
	// reviewEvery is below the hour from which loadCursor distrusts a time.
	reviewEvery = 59 * time.Minute
)

func isReview(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, reviewPrefix) }

// reviews stand for controller.Review on each cluster with acceptances, guest policies or a scheduled upgrade. They have
// no firings. Their timing is a digest of what they review, so an edit or an expiry resets the cursor and makes them due.
func (s *Scheduler) reviews() (all []schedule.Schedule) {
	for _, cluster := range s.doc.Site.Clusters {
		accepted := controller.ReviewedAcceptances(s.doc, cluster.Name)
		policies := s.doc.GuestPolicies(cluster.Name)
		upgrades := s.reviewedUpgrades(cluster.Name)
		if len(accepted)+len(policies)+len(upgrades) == 0 {
			continue
		}
		digest := sha256.Sum256(fmt.Appendf(nil, "%#v %d %v %q", accepted, len(checks.InForce(accepted, s.c.Now())), policies, upgrades))
		all = append(all, schedule.Schedule{
			Name: reviewPrefix + cluster.Name, Cluster: cluster.Name, Cron: fmt.Sprintf("%.8x", digest), Location: time.UTC,
		})
	}
	return all
}

// reviewedUpgrades are the names and arguments of the schedules whose readiness is notified.
func (s *Scheduler) reviewedUpgrades(cluster string) (words []string) {
	if len(s.doc.Notifies) == 0 {
		return nil
	}
	for _, sch := range controller.UpgradeSchedules(s.doc, cluster) {
		words = append(append(words, sch.Name), sch.Arguments...)
	}
	return words
}

// review does not fail for a cluster that is off: its schedules report that.
func (w *worker) review(ctx context.Context, dir string) error {
	c, err := loadCursor(dir, w.sch, w.c.Now())
	if err != nil {
		return err
	}
	if err := w.c.Review(ctx, w.net, w.doc, w.Request(w.sch)); err != nil {
		w.c.View.Warn("upgrade readiness, accepted problems and guest policies were not checked: " + transport.Explain(err))
	}
	c.NotBefore = w.c.Now().Add(reviewEvery)
	return c.save(dir, w.sch.Name)
}
