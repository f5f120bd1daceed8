//go:build setup

package cluster_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
)

const (
	kubeletInterval  = 200 * time.Millisecond
	refreshInterval  = 2 * time.Second
	restartDelay     = time.Second
	failureThreshold = int(15 * time.Second / kubeletInterval) // as long as three probes of the manifests take
	maxPods          = 9
)

// kubelet runs the pods of one namespace as real processes. Each container has a mount namespace with its volumes, and each pod has a
// loopback address, so the programs see the paths, host names and ports of the manifests. Every image has the programs under test.
type kubelet struct {
	api                    *kubeAPI
	namespace, dir, subnet string
	programs               string // the directory of leaderd and omnirelay
	probes                 *http.Client
	issued                 map[string]string // the specs of the issued certificates, by secret
	sources                *volumeSources
	refreshed              time.Time

	mu      sync.Mutex
	pods    map[string]*runningPod // by name
	stops   []podStop
	lastErr error
}

// podStop records the deletion of a pod, and which other pods were down at that time.
type podStop struct {
	pod  string
	down []string
}

type runningPod struct {
	kubePod
	processes                       map[string]*spawn.Process // by container
	started                         map[string]time.Time
	ready, reported, held, stopping bool
	failures                        int // of the readiness probe, in a row
}

type kubeMetadata struct{ Name, UID, DeletionTimestamp string }

type kubePod struct {
	Metadata kubeMetadata
	Spec     struct {
		NodeName                   string
		InitContainers, Containers []kubeContainer
		Volumes                    []kubeVolume
	}
}

// containers returns the sidecars, followed by the main container.
func (p *kubePod) containers() []kubeContainer {
	return slices.Concat(p.Spec.InitContainers, p.Spec.Containers)
}

func (k *kubelet) path(resource string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + resource
}

func (k *kubelet) address(pod string) string { return k.subnet + ".1" + pod[len(pod)-1:] }

func (k *kubelet) log(pod, container string) string {
	return filepath.Join(k.dir, pod+"."+container+".log")
}

// run works until the test ends. Like a real kubelet, it answers an error by trying again.
func (k *kubelet) run(t *testing.T) {
	var loop sync.WaitGroup
	loop.Go(func() {
		for t.Context().Err() == nil {
			k.mu.Lock()
			if err := k.sync(); err != nil {
				k.lastErr = err
			}
			k.mu.Unlock()
			time.Sleep(kubeletInterval)
		}
	})
	t.Cleanup(func() {
		loop.Wait()
		for _, p := range k.pods {
			p.kill()
		}
		if !t.Failed() {
			return
		}
		t.Logf("the kubelet's last error: %v", k.lastErr)
		logs, _ := filepath.Glob(k.log("*", "*")) // the pattern is valid
		for _, log := range logs {
			t.Logf("%s ends with:\n%s", filepath.Base(log), spawn.LastWords(log, 8))
		}
	})
}

func (k *kubelet) sync() error {
	var list struct{ Items []kubePod }
	err := k.api.call(http.MethodGet, k.path("pods"), nil, &list)
	if err != nil {
		return err
	}
	if err := k.refreshSources(list.Items); err != nil {
		return err
	}
	for _, pod := range list.Items {
		p := k.pods[pod.Metadata.Name]
		if p == nil || p.Metadata.UID != pod.Metadata.UID {
			p = &runningPod{processes: map[string]*spawn.Process{}, started: map[string]time.Time{}}
			k.pods[pod.Metadata.Name] = p
		}
		p.kubePod = pod
		switch {
		case pod.Metadata.DeletionTimestamp != "":
			err = errors.Join(err, k.stop(p))
		case pod.Spec.NodeName == "": // a pod without a machine would be deleted without a grace period
			binding := object{"metadata": object{"name": pod.Metadata.Name}, "target": object{"name": "machine"}}
			err = errors.Join(err, k.api.call(http.MethodPost, k.path("pods/"+pod.Metadata.Name+"/binding"), binding, nil))
		default:
			err = errors.Join(err, k.keepRunning(p, k.sources), k.report(p))
		}
	}
	return err
}

// refreshSources reads the volumes' sources at once for a new pod, and otherwise only from time to time.
func (k *kubelet) refreshSources(pods []kubePod) error {
	isNew := func(pod kubePod) bool { return pod.Spec.NodeName == "" }
	if time.Since(k.refreshed) < refreshInterval && !slices.ContainsFunc(pods, isNew) {
		return nil
	}
	if err := k.issueCertificates(); err != nil {
		return err
	}
	sources, err := k.readSources()
	if err == nil {
		k.sources, k.refreshed = sources, time.Now()
	}
	return err
}

func (k *kubelet) keepRunning(p *runningPod, sources *volumeSources) error {
	if err := k.writeVolumes(p, sources); err != nil || p.held {
		return err
	}
	for _, c := range p.containers() {
		if !p.processes[c.Name].Ended() || time.Since(p.started[c.Name]) < restartDelay {
			continue
		}
		script, err := k.writeEntryScript(p, c, sources)
		if err != nil {
			return err
		}
		cmd := exec.Command("unshare", append([]string{"--mount", "sh", script}, c.commandLine(p.Metadata.Name)...)...)
		if p.processes[c.Name], err = spawn.StartLogged(cmd, k.log(p.Metadata.Name, c.Name)); err != nil {
			return err
		}
		p.started[c.Name] = time.Now()
		if c.ReadinessProbe != nil {
			p.failures = failureThreshold // a new container is not ready until a probe succeeds
		}
	}
	return nil
}

// report updates the pod's status. It dates the change back, so that the controller need not wait for minReadySeconds.
func (k *kubelet) report(p *runningPod) error {
	main := p.Spec.Containers[0]
	running := !p.processes[main.Name].Ended()
	p.failures++
	if running && k.probe(p.Metadata.Name, main) {
		p.failures = 0
	}
	ready := running && (p.failures == 0 || p.ready && p.failures < failureThreshold)
	if p.reported && ready == p.ready {
		return nil
	}
	status := map[bool]string{true: "True", false: "False"}[ready]
	conditions := []object{{"type": "Ready", "status": status, "lastTransitionTime": "2020-01-01T00:00:00Z"}}
	patch := object{"metadata": object{"uid": p.Metadata.UID}, "status": object{"phase": "Running", "conditions": conditions}}
	if err := k.api.call(http.MethodPatch, k.path("pods/"+p.Metadata.Name+"/status"), patch, nil); err != nil {
		return err
	}
	p.ready, p.reported = ready, true
	return nil
}

func (k *kubelet) probe(pod string, c kubeContainer) bool {
	if c.ReadinessProbe == nil {
		return true
	}
	response, err := k.probes.Get(fmt.Sprintf("https://%s:7411%s", k.address(pod), c.ReadinessProbe.HTTPGet.Path))
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

// stop ends the main container gracefully, then the sidecars, and then removes the pod.
func (k *kubelet) stop(p *runningPod) error {
	main := p.processes[p.Spec.Containers[0].Name]
	if !p.stopping {
		k.stops = append(k.stops, podStop{p.Metadata.Name, k.down(p.Metadata.Name)})
		p.stopping, p.ready = true, false
		if !main.Ended() {
			main.AskToEnd()
		}
	}
	if !main.Ended() {
		return nil
	}
	p.kill()
	options := object{"gracePeriodSeconds": 0, "preconditions": object{"uid": p.Metadata.UID}}
	return k.api.call(http.MethodDelete, k.path("pods/"+p.Metadata.Name), options, nil)
}

// down lists the pods that are not ready, apart from one.
func (k *kubelet) down(except string) (names []string) {
	for name, p := range k.pods {
		if name != except && !p.ready {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (p *runningPod) kill() {
	for _, process := range p.processes {
		if !process.Ended() {
			process.Kill()
		}
	}
}

// crash kills a pod's main container, and keeps it down until the pod is replaced or [kubelet.repair] is called.
func (k *kubelet) crash(pod string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.pods[pod]
	p.held = true
	p.processes[p.Spec.Containers[0].Name].Kill()
}

func (k *kubelet) repair(pod string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pods[pod].held = false
}

// takeStops describes the deletions since the last call, as in "leaderd-2, leaderd-1 without leaderd-0".
func (k *kubelet) takeStops() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var all []string
	for _, s := range k.stops {
		all = append(all, strings.Join(append([]string{s.pod}, s.down...), " without "))
	}
	k.stops = nil
	return strings.Join(all, ", ")
}
