import { Test } from "@nestjs/testing";
import { useTestCluster } from "holdfast/testing";
import { ReportsService, reportsModule } from "./reports";

jest.setTimeout(60_000);
const cluster = useTestCluster({ before: beforeAll, after: afterAll });

async function startInstance(member: string) {
  const app = await Test.createTestingModule({ imports: [reportsModule(cluster().newClient(member))] }).compile();
  return app.init();
}

it("two instances run each scheduled time once, and one continues alone", async () => {
  const apps = [await startInstance("m1"), await startInstance("m2")];
  const [first, second] = apps.map((app) => app.get(ReportsService).runs);
  const reports = cluster().client.view("reports/");
  await reports.until(() => reports.size >= 3);
  await apps[0].close();
  const before = second.length;
  await reports.until(() => second.length > before);
  await apps[1].close();
  reports.close();
  expect(first.length + second.length).toBe(await cluster().client.count("reports/", { prefix: true }));
});
