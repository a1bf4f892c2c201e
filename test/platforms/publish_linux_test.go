package platforms

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/version"
)

const (
	registry   = "127.0.0.1:5000"
	releaseTag = "v" + version.Number

	nodeImage    = registry + "/owner/doozer:" + releaseTag
	offsiteImage = registry + "/owner/doozer-offsite:" + releaseTag

	// kubernetesFiles is the directory that test/kubernetes/install fills.
	kubernetesFiles = "$" + installedEnv + "/kubernetes"
)

// emulators has the name of qemu for each architecture of a release.
var emulators = map[string]string{"amd64": "qemu-x86_64", "arm64": "qemu-aarch64"}

// TestPublish pushes the images as a release does, and uses them as the manual says.
func TestPublish(t *testing.T) {
	inSandbox(t, func(t *testing.T) {
		startRegistry(t)
		step(t, "wrong base", testWrongBase)
		pushDebian(t, "arm64")
		sh(t, "packaging/push-images $1 $2", registry+"/Owner", releaseTag)
		for arch := range emulators {
			sh(t, "podman rmi -af")
			step(t, "node on "+arch, func(t *testing.T) { testPulledNode(t, arch) })
			step(t, "copier on "+arch, func(t *testing.T) { testPulledCopier(t, arch) })
		}
		sh(t, "podman rmi -af")
		step(t, "manifests", testPublishedManifests)
		step(t, "compose", testPublishedCompose)
	})
}

// startRegistry starts a registry, which also stands in for Docker Hub.
func startRegistry(t *testing.T) {
	const settings = `
version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: /run/registry}}
http: {addr: "` + registry + `", tls: {certificate: /run/registry.crt, key: /run/registry.key}}`
	const locations = `
[[registry]]
prefix = "docker.io"
location = "` + registry + `"`
	check(t, os.WriteFile("/run/registry.yaml", []byte(settings), 0o644))
	check(t, os.WriteFile("/run/registries.conf", []byte(locations), 0o644))
	t.Setenv("CONTAINERS_REGISTRIES_CONF", "/run/registries.conf")
	sh(t, `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry \
		-addext subjectAltName=IP:127.0.0.1 -keyout /run/registry.key -out /run/registry.crt`)
	t.Setenv("SSL_CERT_FILE", "/run/registry.crt")

	program := os.ExpandEnv(kubernetesFiles + "/debian/usr/bin/docker-registry")
	server := exec.CommandContext(t.Context(), program, "serve", "/run/registry.yaml")
	check(t, server.Start())
	t.Cleanup(func() { server.Wait() })
	await(t, "curl -fsS --cacert /run/registry.crt https://"+registry+"/v2/", "{}")
}

// testWrongBase checks that nothing is pushed if the copier for arm64 gets a Debian for amd64.
func testWrongBase(t *testing.T) {
	pushDebian(t, "amd64")
	_, err := try("packaging/push-images $1 $2", registry+"/Owner", releaseTag)
	if err == nil || !strings.Contains(err.Error(), "for arm64 has the /bin/sh of another architecture") {
		t.Fatalf("got %v, want an error about the architecture", err)
	}
	expect(t, "curl -fsS --cacert /run/registry.crt https://"+registry+"/v2/_catalog", `{"repositories":["library/debian"]}`)
	sh(t, "podman rmi -af")
}

// pushDebian pushes the stand-in for the copier's base image. The one with the label arm64 gets
// the files of the given architecture.
func pushDebian(t *testing.T, filesOfARM64 string) {
	sh(t, "buildah manifest create debian")
	for label, files := range map[string]string{"amd64": "amd64", "arm64": filesOfARM64} {
		sh(t, `podman import -q --arch $1 "`+kubernetesFiles+`/bookworm-$2.tar" localhost/debian:$1
			buildah manifest add debian containers-storage:localhost/debian:$1`, label, files)
	}
	sh(t, "buildah manifest push --all --rm debian docker://$1/library/debian:bookworm-slim", registry)
}

// pull pulls one architecture of an image, and returns the directory with its files.
func pull(t *testing.T, image, arch string) string {
	t.Helper()
	sh(t, "podman pull -q --arch $1 $2", arch, image)
	expect(t, "podman image inspect -f {{.Architecture}} "+image, arch)
	return sh(t, "podman image mount $1", image)
}

// testPulledNode runs a node in qemu, which rejects a program of another architecture. The
// container gets the machine's libraries for qemu.
func testPulledNode(t *testing.T, arch string) {
	root := pull(t, nodeImage, arch)
	sh(t, `podman run -d --name node --pull never --network host --read-only --cap-drop all \
		-v /usr:/usr:ro -v /lib:/lib:ro -v /lib64:/lib64:ro --entrypoint "$(command -v $1)" \
		$2 /doozerd --data-dir /data/node`, emulators[arch], nodeImage)
	doozer := emulators[arch] + " " + root + "/doozer "
	await(t, doozer+"set /app/arch "+arch, "")
	expect(t, doozer+"get /app/arch", arch)
	await(t, doozer+"version --server", releaseTag)
	sh(t, "podman rm -fv node")
}

func testPulledCopier(t *testing.T, arch string) {
	root := pull(t, offsiteImage, arch)
	// qemu would follow an absolute link to the loader out of the image.
	loader := sh(t, "ls $1/usr/lib/*-linux-gnu/ld-linux-*", root)
	run := emulators[arch] + " " + loader + " --library-path " + sh(t, "dirname $1", loader) + " " + root
	await(t, run+"/usr/bin/rclone version", "go/linking: dynamic")
	await(t, emulators[arch]+" "+root+"/usr/local/bin/doozer version", releaseTag)
	sh(t, "grep -q 'BEGIN CERTIFICATE' $1/etc/ssl/certs/ca-certificates.crt", root)
}

// publishedLine returns the manual's line for a file below packaging, for the registry of the test.
func publishedLine(t *testing.T, file string) string {
	t.Helper()
	row := sh(t, "grep -F \"$1\" docs/install.md", "| `"+file+"` |")
	line := strings.Split(row, "`")[3]
	return strings.NewReplacer("ghcr.io/OWNER", registry+"/owner", "vX.Y.Z", releaseTag).Replace(line)
}

func testPublishedManifests(t *testing.T) {
	for _, file := range []string{"kubernetes/image/kustomization.yaml", "kubernetes/bucket/kustomization.yaml"} {
		sh(t, `sed -i "s|^images: .*|$1|" packaging/$2`, publishedLine(t, file), file)
	}
	sh(t, `sed -i 's/^components: .*/components: [image, offsite]/' packaging/kubernetes/kustomization.yaml`)
	const images = `for dir in . redis client restore restore-archive restore-bucket rehearsal; do
			` + kubernetesFiles + `/conda/bin/kubectl kustomize packaging/kubernetes/$dir
		done | sed -n 's/^[ -]*image: \(.*doozer.*\)/\1/p' | LC_ALL=C sort -u`
	expect(t, images, offsiteImage+"\n"+nodeImage)
}

// testPublishedCompose can't succeed by compiling, because the registry has no image with Go.
func testPublishedCompose(t *testing.T) {
	sh(t, `echo "$1" >`+envFile, publishedLine(t, "compose/.env"))
	sh(t, podmanCompose+"up -d")
	await(t, "podman exec doozer-a doozer status", "3 of 3 reachable")
	await(t, "podman exec doozer-a doozer version", releaseTag)
}
