# For `kubeadm init --config`. Replace REGISTRY with the registry that has the image of kubeadm.Containerfile.
# kubeadm reads the tag as a version of etcd.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
etcd:
  local:
    imageRepository: REGISTRY
    imageTag: 3.6.0-gatehouse.0.10.0
