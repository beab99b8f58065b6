# kubeadm runs the command `etcd` as root, from an image that is called `etcd`. Push this image as REGISTRY/etcd, with the
# tag in kubeadm.yaml.
FROM gatehouse
USER root
RUN ln -s gatehouse /usr/local/bin/etcd
