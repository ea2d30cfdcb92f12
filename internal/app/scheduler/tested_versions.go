package scheduler

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// In an upgrade in waves, the first wave's clusters test an update. The later waves install the same package versions,
// even if newer ones have appeared since. This file works out these versions.

// firstWaveCluster is an upgraded cluster of the first wave, with the installed packages by node.
type firstWaveCluster struct {
	cluster string
	nodes   map[string]packages.State
}

// testedFor returns the package versions that a cluster should install, or nil if firstWave is empty. If the first
// wave's clusters differ, only those that are most similar to the cluster count.
func (s *Scheduler) testedFor(ctx context.Context, cluster string, firstWave []firstWaveCluster) *module.TestedPackages {
	if len(firstWave) == 0 {
		return nil
	}
	if len(mostSimilarClusters(firstWave, firstWave[0].nodes)) < len(firstWave) {
		own, _ := s.readPackages(ctx, cluster) // its run reports the nodes that do not answer
		firstWave = mostSimilarClusters(firstWave, own)
	}
	return testedBy(firstWave)
}

// mostSimilarClusters narrows firstWave to the clusters with the same Debian release as nodes, and then to those with
// the same repositories. A filter that would leave no cluster is skipped.
func mostSimilarClusters(firstWave []firstWaveCluster, nodes map[string]packages.State) []firstWaveCluster {
	for _, trait := range []func(packages.State) string{
		func(s packages.State) string { return s.OS.Codename },
		func(s packages.State) string { return s.RepositoriesOf("pve") },
	} {
		own := lists.Map(slices.Collect(maps.Values(nodes)), trait)
		shares := func(s packages.State) bool { return slices.Contains(own, trait(s)) }
		same := lists.Filter(firstWave, func(c firstWaveCluster) bool {
			return slices.ContainsFunc(slices.Collect(maps.Values(c.nodes)), shares)
		})
		if len(same) > 0 {
			firstWave = same
		}
	}
	return firstWave
}

// testedBy collects the newest version of each package on the nodes of some clusters, and their running kernels.
func testedBy(firstWave []firstWaveCluster) *module.TestedPackages {
	tested := &module.TestedPackages{
		By:       "cluster " + strings.Join(lists.Map(firstWave, func(cluster firstWaveCluster) string { return cluster.cluster }), ", "),
		Versions: map[string]string{}, Sources: map[string]string{},
	}
	keepNewest := func(versions map[string]string, name, version string) {
		if name != "" && !packages.AtLeast(versions[name], version) {
			versions[name] = version
		}
	}
	for _, cluster := range firstWave {
		for _, node := range cluster.nodes {
			tested.Kernels = lists.AppendNew(tested.Kernels, node.Boot.Running)
			tested.Repositories = lists.AppendNew(tested.Repositories, node.Repositories()...)
			for name, version := range node.Versions {
				keepNewest(tested.Versions, name, version)
				keepNewest(tested.Sources, node.Sources[name].Name, node.Sources[name].Version)
			}
		}
	}
	slices.Sort(tested.Kernels)
	slices.Sort(tested.Repositories)
	return tested
}
