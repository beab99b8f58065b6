//! Protobuf descriptors of the messages and services in `proto/`, for reflection at run time.

use prost_reflect::{DescriptorPool, MethodDescriptor};
use std::sync::LazyLock;

/// Descriptor pool of all services. It is decoded on first use and shared by all members in the process.
static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let services = include_bytes!("../../../pb/services.bin");
    DescriptorPool::decode(services.as_slice())
        .expect("`gatehouse-proto-gen` writes a valid descriptor set")
});

pub(super) fn method(service: &str, name: &str) -> Option<MethodDescriptor> {
    let service = POOL.get_service_by_name(service)?;
    service.methods().find(|method| method.name() == name)
}

/// Returns the descriptors of all RPCs of all services.
#[cfg(test)]
pub(super) fn methods() -> impl Iterator<Item = MethodDescriptor> {
    let services: Vec<_> = POOL.services().collect();
    services
        .into_iter()
        .flat_map(|service| service.methods().collect::<Vec<_>>())
}
