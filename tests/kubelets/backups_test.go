//go:build kubelets && linux

package kubelets_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

const (
	// bucketAddress is in the network of the control plane, which the pods can reach.
	bucketAddress = "10.200.0.1:9000"

	// memberFlags install a release with the member billing.
	memberFlags = "--set 'spread=false,members={billing}'" + aside
)

// After the loss of every volume, the nodes wait. Started empty, the cluster backs itself up to the same place. The earlier backups
// outlast that.
func TestBackupsToAVolumeSurviveTheOtherVolumes(t *testing.T) {
	o := newOperator(t, "volume")
	o.run("kubectl create namespace volume; kubectl config set-context --current --namespace volume")
	o.createSharedClaim("backups")
	install := regexp.MustCompile(`helm install .*`).FindString(o.recipe(helmPage, "Install")[0])
	o.run(install + " --set backup.enabled=true,backup.claim=backups,backup.interval=10s,backup.keep=3 " + memberFlags)
	o.done("installed")
	o.completeJob()
	fence := o.leadOnce()

	o.run(helmSet+"mode=stopped", "kubectl delete pvc --selector app.kubernetes.io/name=leaderd", helmSet+"mode=serve")
	o.Log(o.await("! " + omnirelay + "status > status.txt; grep -A1 'leaderd-2, .*holds backups of cluster' status.txt"))
	o.done("every volume is lost, and the nodes wait")
	recipe := o.recipe(helmPage, "Restore a backup")
	keepVolumes := regexp.MustCompile(`(?m)^ *kubectl delete pvc.*$`).ReplaceAllString(recipe[1], "")
	o.run(keepVolumes, strings.Replace(recipe[2], "--name ${name:?}", "--empty", 1), recipe[3])
	o.done("the cluster is started empty")
	if jobs := o.run(omnirelay + "jobs list"); strings.Contains(jobs, "billing/") {
		t.Fatalf("the cluster still has its jobs: %s", jobs)
	}
	o.awaitBackups(4) // more than backup.keep
	fence = max(fence, o.leadOnce())

	o.done("the recipe begins")
	name := o.chooseBackup()
	o.run(o.recipe(helmPage, "Restore a backup")[1])
	o.done("step 2: the pods are empty")
	o.restore(name)
	o.checkRestored(fence)
}

// With the namespace, the volumes, the CA and Helm's record of the values are all lost.
func TestBackupsToABucketSurviveTheNamespace(t *testing.T) {
	o := newOperator(t, "bucket")
	o.startBucket()
	o.install(memberFlags)
	backups := o.recipe(helmPage, "Backups")
	o.run(strings.Replace(backups[0], "https://s3.example.com", "http://"+bucketAddress+",backup.interval=10s", 1), backups[1])
	o.done("backups are on")
	o.want("^no$", "kubectl auth can-i create pods --subresource exec --as system:serviceaccount:bucket:default || true")
	o.completeJob()
	o.run("kubectl delete secret backup-keys")
	o.await(refreshFiles)
	o.Log(o.await("! " + omnirelay + "status > status.txt; grep -i 'backup.*fail' status.txt"))
	fence := o.leadOnce() // no backup knows this token

	o.run("kubectl delete namespace bucket --timeout 5m")
	o.done("the namespace is lost, and the recipe begins")
	o.run("kubectl create namespace bucket", o.recipe(helmPage, "Restore a lost namespace")[0])
	o.done("the release is installed again")
	o.restore(o.chooseBackup())
	o.checkRestored(fence)
}

// createSharedClaim creates a claim whose volume all pods can write at once.
func (o *operator) createSharedClaim(name string) {
	o.Helper()
	o.run(`path=$KUBE_DIR/volumes/shared; mkdir $path; chown --reference $KUBE_DIR/volumes $path; kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: shared}
spec:
  storageClassName: shared
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteMany]
  local: {path: $path}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: ` + name + `}
spec: {storageClassName: shared, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
END`)
}

// startBucket runs MinIO with the bucket backups until the test ends, and writes its keys to the files of the recipe.
func (o *operator) startBucket() {
	o.Helper()
	o.write("access-key", storeserver.AccessKey+"\n")
	o.write("secret-key", storeserver.SecretKey+"\n")
	server := o.command(o.Context(), "run", `mkdir -p minio/backups
		export MINIO_ROOT_USER=$(cat access-key) MINIO_ROOT_PASSWORD=$(cat secret-key) MINIO_BROWSER=off MINIO_UPDATE=off
		exec minio server --quiet --address `+bucketAddress+` --console-address 127.0.0.1:9001 minio > minio.log 2>&1`)
	if err := server.Start(); err != nil {
		o.Fatal(err)
	}
	o.Cleanup(func() { _ = server.Wait() }) // the end of the test kills it
	o.await("curl -fsS http://" + bucketAddress + "/minio/health/cluster")
}

// asMember runs omnirelay run with the files that the member billing got first, so the cluster must keep its CA.
func (o *operator) asMember(arguments string) string {
	o.Helper()
	out, err := o.command(o.Context(), "inside", `mkdir -p billing
		for file in ca.crt tls.crt tls.key cluster.json; do
			test -e billing/$file || kubectl get secret leaderd-member-billing -o "go-template={{index .data \"$file\" | base64decode}}" > billing/$file
		done
		OMNIRELAY_WITNESS=off omnirelay run --cluster billing --timeout 3m --ttl 10s --quiet `+arguments).CombinedOutput()
	if err != nil {
		o.Fatalf("omnirelay run %s: %v: %s", arguments, err, out)
	}
	return strings.TrimSpace(string(out))
}

// leadOnce returns a new fencing token.
func (o *operator) leadOnce() uint64 {
	o.Helper()
	fence, err := strconv.ParseUint(o.asMember("--scope billing/lock --lock -- printenv LEADERSHIP_FENCE"), 10, 64)
	if err != nil {
		o.Fatal(err)
	}
	return fence
}

// jobRuns reports whether the job billing/invoice runs its command for a key.
func (o *operator) jobRuns(key string) bool {
	o.Helper()
	return o.asMember("--scope billing/invoice --once "+key+" -- echo ran") == "ran"
}

// completeJob completes the key first, and waits for a backup that began afterwards.
func (o *operator) completeJob() {
	o.Helper()
	if !o.jobRuns("first") {
		o.Fatal("the job has not run")
	}
	o.awaitBackups(2)
	o.done("a backup has the completed job")
}

// listBackups runs step 1 of the recipe, and returns the lines of the backups, oldest first.
func (o *operator) listBackups() []string {
	o.Helper()
	return regexp.MustCompile(`(?m)^\S+\.backup .*`).FindAllString(o.await(o.recipe(helmPage, "Restore a backup")[0]), -1)
}

// awaitBackups waits for so many new backups.
func (o *operator) awaitBackups(count int) {
	o.Helper()
	seen := map[string]bool{}
	look := func() int {
		for _, line := range o.listBackups() {
			seen[strings.Fields(line)[0]] = true
		}
		return len(seen)
	}
	want := look() + count
	o.until(func() error {
		if got := look(); got < want {
			return fmt.Errorf("%d backups were taken, want %d", got, want)
		}
		return nil
	})
}

// chooseBackup returns the name of the last backup of the first cluster. A name ends with the cluster's series and a number.
func (o *operator) chooseBackup() (name string) {
	o.Helper()
	lines := o.listBackups()
	o.done("step 1: the backups are\n" + strings.Join(lines, "\n"))
	if len(lines) == 0 {
		o.Fatal("there is no backup")
	}
	series := regexp.MustCompile(`Z-\w+-`).FindString(lines[0])
	for _, line := range lines {
		if strings.Contains(line, series) {
			name = strings.Fields(line)[0]
		}
	}
	return name
}

// restore runs steps 3 and 4 of the recipe.
func (o *operator) restore(name string) {
	o.Helper()
	recipe := o.recipe(helmPage, "Restore a backup")
	if out := o.run("name="+name, recipe[2]); strings.Count(out, "Done") != 3 {
		o.Fatalf("not every pod is done: %s", out)
	}
	o.done("step 3: " + name + " is restored")
	o.run(recipe[3])
	o.done("step 4: the nodes are ready")
}

// checkRestored checks that the restored cluster exceeds a token that its backup does not know, and has its jobs and its trail.
func (o *operator) checkRestored(lost uint64) {
	o.Helper()
	fence := o.leadOnce()
	if o.Logf("the fencing token was %d, and is %d", lost, fence); fence <= lost {
		o.Error("the fencing token has not grown")
	}
	if completed, other := o.jobRuns("first"), o.jobRuns("second"); completed || !other {
		o.Errorf("the completed job runs: %t; a new one runs: %t", completed, other)
	}
	o.want(`verified \d+ records, 1 to \d+: none is altered or missing`, omnirelay+"mesh leaders audit --verify > trail.txt")
	o.want("billing/invoice", omnirelay+"mesh leaders audit --limit 1000 | grep first")
	o.awaitBackups(1)
	o.Log(o.await(omnirelay + "status"))
	o.done("the restored cluster is healthy, and takes backups")
	o.run("kubectl delete namespace " + o.namespace + " --wait=false")
}
