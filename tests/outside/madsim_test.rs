//! Uses the simulated cluster under `#[madsim::test]`, without `simulate`.

use etcd_client::{Client, ConnectOptions, Error};

pub async fn connect(endpoints: Vec<String>) -> Result<Client, Error> {
    let options = Some(ConnectOptions::new().with_user("root", "secret"));
    #[cfg(not(madsim))]
    let client = Client::connect(endpoints, options);
    #[cfg(madsim)]
    let client = gatehouse_madsim::client::connect(endpoints, options);
    client.await
}

#[cfg(madsim)]
#[madsim::test]
async fn acknowledged_write_survives_leader_failure() {
    let handle = madsim::runtime::Handle::current();
    let etcd = gatehouse_madsim::Cluster::new(3)
        .auth("secret")
        .start(&handle)
        .await;
    let node = handle.create_node().ip([10, 0, 0, 1].into()).build();
    let test = node.spawn(async move {
        let mut client = connect(etcd.endpoints()).await.unwrap();
        client.put("a", "1", None).await.unwrap();
        etcd.kill(etcd.leader().unwrap());
        while client.get("a", None).await.is_err() {}
        assert_eq!(client.get("a", None).await.unwrap().kvs()[0].value(), b"1");
    });
    test.await.unwrap();
}
