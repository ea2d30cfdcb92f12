package scheduler

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// In an upgrade in waves, the first wave's clusters test an update. The later waves install the same package versions,
// even if newer ones have appeared since. This file works out these versions.
//
// The first wave may be mixed, for example one cluster on Debian 12 and one on Debian 13. A later cluster then takes its
// versions only from the clusters that are most similar to it.

// firstWaveCluster is an upgraded cluster of the first wave, with the installed packages by node.
type firstWaveCluster struct {
	cluster string
	nodes   map[string]packages.State
}

// testedFor returns the package versions that a cluster should install, or nil if firstWave is empty.
func (s *Scheduler) testedFor(ctx context.Context, cluster string, firstWave []firstWaveCluster) *module.TestedPackages {
	if len(firstWave) == 0 {
		return nil
	}
	if !isMixedWave(firstWave) {
		return testedBy(firstWave)
	}
	nodes, _ := s.readPackages(ctx, cluster) // The cluster's upgrade will report the nodes that do not answer.
	return testedBy(mostSimilarClusters(firstWave, nodes))
}

// isMixedWave reports whether any cluster of a wave differs from the first one.
func isMixedWave(wave []firstWaveCluster) bool {
	likeFirst := mostSimilarClusters(wave, wave[0].nodes)
	return len(likeFirst) < len(wave)
}

// mostSimilarClusters prefers the clusters with the same Debian release as nodes, and among those, the clusters with the same
// Proxmox VE repositories.
func mostSimilarClusters(clusters []firstWaveCluster, nodes map[string]packages.State) []firstWaveCluster {
	clusters = preferClustersWithSame(func(s packages.State) string { return s.OS.Codename }, clusters, nodes)
	return preferClustersWithSame(func(s packages.State) string { return s.RepositoriesOf("pve") }, clusters, nodes)
}

// preferClustersWithSame returns the clusters in which a node has the same property as one of nodes. If there is no such
// cluster, it returns all clusters.
func preferClustersWithSame(
	property func(packages.State) string, clusters []firstWaveCluster, nodes map[string]packages.State,
) (same []firstWaveCluster) {
	wanted := map[string]bool{}
	for _, node := range nodes {
		wanted[property(node)] = true
	}
	for _, cluster := range clusters {
		for _, node := range cluster.nodes {
			if wanted[property(node)] {
				same = append(same, cluster)
				break
			}
		}
	}
	if len(same) == 0 {
		return clusters
	}
	return same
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
				source := node.Sources[name] // the Debian source package from which it was built
				keepNewest(tested.Sources, source.Name, source.Version)
			}
		}
	}
	slices.Sort(tested.Kernels)
	slices.Sort(tested.Repositories)
	return tested
}
